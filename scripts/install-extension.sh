#!/usr/bin/env bash
# Installs the extension pgherd_recovery in the share directory of every installed PostgreSQL
# from 13 on, where CREATE EXTENSION finds it. DESTDIR is prepended to each path.
set -euo pipefail
cd "$(dirname "$0")/../sql/extension"

places() {
	local config
	for config in /usr/lib/postgresql/{1[3-9],2[0-9]}/bin/pg_config /usr/pgsql-{1[3-9],2[0-9]}/bin/pg_config "$(command -v pg_config || true)"; do
		[ -x "$config" ] && "$config" --sharedir
	done
	ls -d /usr/share/postgresql/{1[3-9],2[0-9]} /usr/pgsql-{1[3-9],2[0-9]}/share 2>/dev/null || true # servers without pg_config
}

found=no
while read -r share; do
	[ -d "$share/extension" ] || continue
	install -d "${DESTDIR-}$share/extension"
	install -m 644 ./* "${DESTDIR-}$share/extension/"
	echo "installed the extension pgherd_recovery in ${DESTDIR-}$share/extension"
	found=yes
done < <(places | sort -u)
[ "$found" = yes ] || echo "skipped the extension pgherd_recovery: no PostgreSQL server is installed on this host" >&2
