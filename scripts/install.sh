#!/usr/bin/env bash
# Installs the pgherd binary, its systemd unit, its manual, its licenses and its dashboards, for make install
# and the packages.
#
# Usage: scripts/install.sh BINARY DESTDIR PREFIX
set -euo pipefail
cd "$(dirname "$0")/.."
binary=$1 prefix=$3
to=$2$prefix

install -D -m 755 "$binary" "$to/bin/pgherd"
install -D -m 755 packaging/systemd/keeper "$to/lib/pgherd/keeper"
install -d "$to/lib/systemd/system" "$to/lib/sysusers.d" "$to/share/doc/pgherd/docs" "$to/share/doc/pgherd/systemd"
sed "s|@PREFIX@|$prefix|g" packaging/systemd/pgherd.service | install -m 644 /dev/stdin "$to/lib/systemd/system/pgherd.service"
install -m 644 packaging/systemd/pgherd.sysusers "$to/lib/sysusers.d/pgherd.conf"
install -m 644 ./*.md LICENSE THIRD_PARTY_NOTICES pgherd.example.yaml "$to/share/doc/pgherd"
install -m 644 docs/* "$to/share/doc/pgherd/docs"
install -D -m 644 -t "$to/share/doc/pgherd/dashboards" dashboards/alerts.yaml dashboards/grafana.json
install -m 644 packaging/systemd/local.conf "$to/share/doc/pgherd/systemd"
for linked in bench/README.md packaging/{container,compose,kubernetes}.yaml packaging/helm/values.yaml packaging/helm/examples/*.yaml; do
	install -D -m 644 "$linked" "$to/share/doc/pgherd/$linked"
done
