# Sourced by run and member after server.sh: makes users.acl, which the platform changes by ACL SETUSER and ACL SAVE, and /tmp/redis.conf.
# shellcheck shell=sh disable=SC2154

version "$(redis-server --version | sed 's/.*v=\([0-9]*\.[0-9]*\).*/\1/')"

# The administrator, with today's password, and whoever was bound before.
users=$data/users.acl
{
	echo "user default off"
	echo "user stackato on #$(printf %s "$password" | sha256sum | cut -d' ' -f1) ~* &* +@all"
	[ ! -f "$users" ] || grep -v -e '^user default ' -e '^user stackato ' "$users" || :
} >"$users.new"
mv "$users.new" "$users"

# A save copies the pages that change meanwhile: the container has more memory than the data may take.
cat >/tmp/redis.conf <<END
port 0
tls-port $port
tls-cert-file $cert
tls-key-file $key
tls-auth-clients no
dir $data
aclfile $users
appendonly yes
appendfsync everysec
save ""
repl-diskless-sync-delay 0
maxmemory ${SERVICE_SIZE_MB:-$((memory / 2))}mb
maxmemory-policy noeviction
maxclients $connections
END
