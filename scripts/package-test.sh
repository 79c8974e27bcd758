#!/usr/bin/env bash
# Tests a deb of pgherd in a clean Debian container that runs systemd. It installs the package,
# restarts and upgrades pgherd while clients are connected, and purges the package.
#
# Usage: scripts/package-test.sh DEB [OLDER-DEB]
#
# With OLDER-DEB, it installs that version first and prints what clients see during the upgrade.
# It needs root privileges, debootstrap and systemd-container. To skip debootstrap, set ROOT to a
# directory that was created with `debootstrap --include=systemd-sysv,dbus`.
set -euo pipefail
deb=$(realpath "$1") former=${2:+$(realpath "$2")}
work=$(mktemp -d)
root=$work/root
supervisor=""
finish() {
	[ -z "$supervisor" ] || { kill -KILL "${leader:-$supervisor}" && wait "$supervisor"; } 2>/dev/null || true
	rm -rf "$work"
}
trap finish EXIT
fail() {
	echo "package-test: $*" >&2
	exit 1
}
environment=(env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root DEBIAN_FRONTEND=noninteractive PGPASSWORD=secret PGHOST=127.0.0.1 PGPORT=9999 PGUSER=app)
within() { nsenter --all --target "$leader" "${environment[@]}" "$@"; }
apt() { within apt-get -q -y -o APT::Sandbox::User=root -o Dpkg::Use-Pty=0 "$@" >"$root/log" 2>&1 || fail "apt-get $*: $(tail -5 "$root/log")"; }
await() { # await SECONDS COMMAND...
	local end=$((SECONDS + $1))
	shift
	until "$@" >/dev/null 2>&1; do [ $SECONDS -lt "$end" ] || fail "timed out waiting for: $*"; sleep 0.1; done
}

suite=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
mirror=$(apt-cache policy | sed -n "s/^ *[0-9]* \(http[^ ]*\) $suite\/main .*/\1/p" | head -1)
echo "creating a clean Debian $suite"
if [ -n "${ROOT-}" ]; then
	cp -a "$ROOT" "$root"
else
	debootstrap --variant=minbase --include=systemd-sysv,dbus "$suite" "$root" "$mirror" >"$work/log" 2>&1 || fail "debootstrap: $(tail -3 "$work/log")"
fi
[ ! -e /etc/apt/apt.conf ] || cp /etc/apt/apt.conf "$root/etc/apt/"
cp -r /etc/apt/apt.conf.d/. "$root/etc/apt/apt.conf.d/"
chroot "$root" "${environment[@]}" apt-get -q -y -o APT::Sandbox::User=root install --download-only --no-install-recommends postgresql postgresql-contrib >"$work/log" 2>&1 || fail "apt-get: $(tail -5 "$work/log")"

# The container has a private network. If the host does not run systemd, cgroup2 is mounted for it.
boot='exec systemd-nspawn --quiet --directory="$1" --private-network --register=no --keep-unit --boot'
[ -d /run/systemd/system ] || boot="mount -t cgroup2 none /sys/fs/cgroup; $boot"
unshare --mount sh -c "$boot" sh "$root" </dev/null >"$work/console" 2>&1 &
supervisor=$!
await 30 pgrep -x -P "$supervisor" systemd # The earlier children only set up the container.
leader=$(pgrep -x -P "$supervisor" systemd)
await 60 within systemctl is-active multi-user.target || tail "$work/console"
apt install --no-install-recommends postgresql postgresql-contrib
find "$root" -xdev -name '*pgherd*' | grep . && fail "the container already has pgherd files"

echo "installing"
cp "${former:-$deb}" "$root/pgherd.deb"
apt install /pgherd.deb
within pgherd version
within id pgherd >/dev/null || fail "the package did not create the user pgherd"
within pgherd check --config /etc/pgherd/pgherd.yaml || fail "the packaged configuration is invalid"

echo "starting pgherd with only the password configured"
admin() { within runuser -u postgres -- env -u PGHOST -u PGPORT -u PGUSER psql -X -q -v ON_ERROR_STOP=1 "$@"; }
within pgherd role | admin -v passwords=on
[ -z "$former" ] || admin -c "ALTER ROLE pgherd SUPERUSER" # The older version may not support passwords=on.
admin -c "ALTER ROLE pgherd PASSWORD 'secret'" -c "CREATE ROLE app LOGIN PASSWORD 'secret'" -c "CREATE DATABASE app OWNER app"
sed -i 's/password: ""/password: secret/' "$root/etc/pgherd/pgherd.yaml"
within systemctl start pgherd || fail "$(within journalctl -u pgherd | tail -5)"
await 20 within psql -X -c "SELECT 1"
within pgbench -i -q >/dev/null 2>&1

clients() { # clients starts pgbench with prepared statements, and a session that runs LISTEN.
	within pgbench -n -M prepared -c 4 -j 2 -R 200 -T 1000 >"$work/bench" 2>&1 &
	bench=$!
	rm -f "$work/over"
	{
		echo "SET work_mem = '7MB'; LISTEN news;"
		until [ -e "$work/over" ]; do sleep 0.1; done
		echo "SHOW work_mem;"
	} | within psql -X -At >"$work/heard" 2>&1 &
	listener=$!
	sleep 1
}
noticed() { # noticed stops the clients and prints their results.
	within psql -X -q -c "NOTIFY news, 'all is well'"
	touch "$work/over"
	within sh -c 'kill -ALRM $(pidof pgbench)' || true
	wait $bench $listener || true
	grep -E 'error|aborted|failed trans|processed' "$work/bench"
	cat "$work/heard"
}
unnoticed() {
	noticed >"$work/seen"
	grep -q 'failed transactions: 0 ' "$work/seen" && ! grep -q aborted "$work/seen" && grep -q 'all is well' "$work/seen" && grep -q 7MB "$work/seen" ||
		fail "clients were affected: $(cat "$work/seen"; within journalctl -u pgherd | tail -20)"
}

if [ -n "$former" ]; then
	echo "upgrading from $(within dpkg-query -W -f '${Version}' pgherd)"
	clients
	cp "$deb" "$root/pgherd.deb"
	apt -o Dpkg::Options::=--force-confold install /pgherd.deb
	grep ^pgherd: "$root/log" || true
	within systemctl restart pgherd
	await 40 within psql -X -c "SELECT 1"
	noticed
fi

echo "restarting ten times and upgrading while clients are connected"
clients
for _ in 1 2 3 4 5 6 7 8 9 10; do within systemctl restart pgherd; done
dpkg-deb -R "$deb" "$work/next"
sed -i 's/^Version: .*/&+next/' "$work/next/DEBIAN/control"
echo "# of the next version" >>"$work/next/etc/pgherd/pgherd.yaml"
dpkg-deb -Zgzip -z1 -b "$work/next" "$root/next.deb" >/dev/null
before=$(within systemctl show --property=MainPID pgherd)
apt -o Dpkg::Options::=--force-confold install /next.deb
[ "$before" != "$(within systemctl show --property=MainPID pgherd)" ] || fail "the upgrade did not restart pgherd"
unnoticed
grep -q 'password: secret' "$root/etc/pgherd/pgherd.yaml" || fail "the upgrade replaced the configuration"
within dpkg-query -W -f '${Version}\n' pgherd

echo "purging"
apt purge pgherd
rm -f "$root"/*.deb
left=$(cd "$root" && find etc usr var run tmp -xdev -name '*pgherd*' -not -path 'var/log/*' -not -path 'var/cache/*')
[ -z "$left" ] || fail "the purge did not remove: $left"
! within id pgherd >/dev/null 2>&1 || fail "the purge did not remove the user pgherd"
! within pidof pgherd >/dev/null || fail "pgherd is still running after the purge"
echo "passed: the purge removed everything"
