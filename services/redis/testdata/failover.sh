#!/bin/bash
# Prints what views sees while a Sentinel is in the middle of a fail-over from 127.0.0.1 to 127.0.0.2.
# It stays there, because the third server cannot be told to follow another.
# shellcheck disable=SC2034
set -eu
cd /tmp
group=127.0.0.1 sentinels=26379
cli() { redis-cli "$@" 2>/dev/null; }
. /usr/lib/stackato/services/redis/views.sh

start() { redis-server --daemonize yes --protected-mode no --repl-diskless-sync-delay 0 --bind "$1" --replica-announce-ip "$@" >/dev/null; }
start 127.0.0.1
start 127.0.0.2 --replicaof 127.0.0.1 6379
start 127.0.0.3 --replicaof 127.0.0.1 6379 --replica-priority 0 --rename-command SLAVEOF x --rename-command REPLICAOF y
until [ "$(cli INFO replication | grep -c state=online)" = 2 ]; do sleep 0.1; done
echo 'sentinel monitor stackato 127.0.0.1 6379 1' >sentinel.conf
redis-server sentinel.conf --sentinel --daemonize yes >/dev/null
until [ "$(cli -p $sentinels SENTINEL REPLICAS stackato | grep -cx ok)" = 2 ] && cli -p $sentinels SENTINEL FAILOVER stackato | grep -q OK; do sleep 0.1; done
until views | grep '^1 '; do sleep 0.1; done
