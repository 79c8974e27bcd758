#!/usr/bin/env bash
# Installs the products of `make products` in a Debian 12 system of their own, in the directory DIR. The host's
# services stay as they are. It needs root, and micromamba for what Debian lacks.
#
#   scripts/install-products.sh DIR
set -euo pipefail

root=${1:?usage: scripts/install-products.sh DIR}
debian=php-cli,php-cgi,php-pgsql,php-apcu,mini-httpd,mediawiki,zabbix-server-pgsql,zabbix-frontend-php,pdns-server,pdns-backend-pgsql,davical,git
conda=(gitea=1.25 nodejs=22)
npm=postgraphile@4.14.1

wanted="$debian ${conda[*]} $npm"
[ "$(cat "$root/installed" 2>/dev/null)" != "$wanted" ] || exit 0

fail() {
	echo "install-products: $*" >&2
	exit 1
}
[ "$(id -u)" -eq 0 ] || fail "only root can install and run the products; use sudo"
command -v micromamba >/dev/null || fail "install micromamba first; Gitea comes from conda-forge"
[ ! -e "$root" ] || fail "$root is incomplete or has other versions; remove it and try again"

if ! command -v mmdebstrap >/dev/null || ! command -v ip >/dev/null; then
	tools=(mmdebstrap debian-archive-keyring iproute2)
	echo "install-products: installing ${tools[*]} on this host"
	{ apt-get -q update && apt-get -q -y install --no-install-recommends "${tools[@]}"; } || fail "install ${tools[*]} yourself"
fi
echo "install-products: installing about 1.5 GB in $root: $wanted"
umask 022
mkdir -p "$root"
mmdebstrap --variant=essential --dpkgopt=force-unsafe-io --include="$debian" bookworm "$root"
micromamba create --yes --always-copy --prefix "$root/opt/conda" --relocate-prefix /opt/conda \
	--override-channels --channel conda-forge "${conda[@]}"
PATH=$root/opt/conda/bin:$PATH npm install --prefix "$root/opt/npm" --ignore-scripts --no-audit --no-fund "$npm"
echo "$wanted" >"$root/installed"
