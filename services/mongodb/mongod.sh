# Starts MongoDB in an operator's image, which needs only sh and mongod. See services/engine.Process for the environment.
# shellcheck shell=sh
set -eu
umask 077

printf '%s\n' "$SERVICE_TLS_CERT" "$SERVICE_TLS_KEY" >/tmp/server.pem
printf '%s\n' "$SERVICE_CA" >/tmp/ca.pem
# The key of a replica set is the password of the user __system, so no first user has to be created.
printf %s "$SERVICE_ADMIN_PASSWORD" >/tmp/key
unset SERVICE_TLS_KEY SERVICE_ADMIN_PASSWORD

# Not /data/db: in the official image that is a volume, which Docker deletes with the container.
mkdir -p "$SERVICE_DATA/mongod"
cache=$((SERVICE_MEMORY_MB > 768 ? SERVICE_MEMORY_MB / 3 : 256))
exec mongod --dbpath "$SERVICE_DATA/mongod" --bind_ip_all --port "$SERVICE_PORT" --quiet --noscripting \
	--replSet stackato --oplogSize 256 --keyFile /tmp/key --maxConns "$((${SERVICE_CONNECTIONS:-100} + 10))" --wiredTigerCacheSizeGB "${cache}e-3" \
	--tlsMode requireTLS --tlsCertificateKeyFile /tmp/server.pem --tlsCAFile /tmp/ca.pem --tlsAllowConnectionsWithoutCertificates \
	--setParameter diagnosticDataCollectionEnabled=false
