# Sourced by backup, restore and forget: prepares for the engine's own tools what services/engine.Copy says.
# shellcheck shell=bash disable=SC2034
set -euo pipefail
umask 077
export HOME=/tmp TMPDIR=/tmp RESTIC_PROGRESS_FPS=0.01
printf '%s\n' "$SERVICE_CA" >/tmp/ca.pem

# The container is removed when it exits, and its log with it. The messages of a failure stay on the node.
exec 4>&2 2>/tmp/messages
keep_messages() {
	local status=$?
	cat /tmp/messages >&4
	[ "$status" = 0 ] || tail -c 65536 /tmp/messages >/data/last-failure.log || :
}
trap keep_messages EXIT

# The directory of this engine's tools, dump and load.
tools=${0%/*}/${SERVICE_ENGINE:?is not set}
[ -x "$tools/dump" ] || { echo "instances of $SERVICE_ENGINE cannot be copied" >&2; exit 1; }

# end STATUS WHAT: the statuses are those of services/engine.CopyError.
end() {
	echo "$0: $2" >&2
	exit "$1"
}

# Nobody else uses the repository now: whoever holds a lock was killed.
restic() {
	command restic --no-cache "$@"
}
restic unlock --remove-all >/dev/null 2>&1 || :

# The node opens its firewall for this container some seconds after it began.
if [ -n "${SERVICE_HOST:-}" ]; then
	until (exec 3<>"/dev/tcp/$SERVICE_HOST/$SERVICE_PORT") 2>/dev/null; do
		[ "$SECONDS" -lt 60 ] || end 11 "the server cannot be reached"
		sleep 0.5
	done
fi
