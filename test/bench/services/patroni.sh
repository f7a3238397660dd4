#!/bin/bash
# Starts Consul and three servers of Patroni with the timers of the plan replicated, kills the leader, and prints for how many
# milliseconds nothing could be written. Runs in the image of services.
set -eu
PATH=$PATH:/usr/lib/postgresql/15/bin
sql() { psql -Atq "host=localhost,localhost,localhost port=5431,5432,5433 user=bench dbname=postgres target_session_attrs=read-write" -c "$1" 2>/dev/null; }

/consul agent -dev >consul.log &
for n in 1 2 3; do
	cat >$n.yml <<END
scope: bench
name: n$n
consul: {host: "127.0.0.1:8500"}
restapi: {listen: "127.0.0.1:801$n"}
bootstrap:
  dcs: {ttl: 20, loop_wait: 5, retry_timeout: 5, synchronous_mode: true, failsafe_mode: true}
postgresql:
  listen: "127.0.0.1:543$n"
  data_dir: /tmp/db$n
  pgpass: /tmp/pgpass$n
  authentication: {superuser: {username: bench}, replication: {username: replicator}}
  parameters: {unix_socket_directories: /tmp}
END
	patroni $n.yml &
	patroni[n]=$!
done
until patronictl -c 1.yml list | grep 'Sync Standby'; do sleep 1; done

n=$(($(sql 'SHOW port') - 5430))
began=$(date +%s%3N)
kill -KILL "${patroni[n]}" "$(head -n 1 db$n/postmaster.pid)"
until sql 'CREATE TABLE t ()'; do sleep 0.1; done
echo "pause $(($(date +%s%3N) - began))"
