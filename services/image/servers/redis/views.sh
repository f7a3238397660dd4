# Sourced by member, which sets $group and $sentinels and has the function cli.
# shellcheck shell=bash disable=SC2154

# views prints what each Sentinel that answers knows: EPOCH LEADER FLAGS, the latest decision last.
# During a fail-over SENTINEL MASTER shows the new epoch with the old leader. A Sentinel that began with that pair would
# never take the others' decision, and would make the new leader follow the old one. So the leader is asked for apart, and last.
views() {
	for peer in $group; do
		printf 'SENTINEL MASTER stackato\nSENTINEL GET-MASTER-ADDR-BY-NAME stackato\n' | cli -h "$peer" -p "$sentinels" |
			awk 'NR % 2 { name = $1; next } { is[name] = $1 } END { if (name ~ /^[0-9.]+$/) print is["config-epoch"], name, is["flags"] }' &
	done | sort -n
}
