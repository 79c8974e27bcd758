#!/usr/bin/env bash
# Installs Debian packages as root, for scripts/setup.sh. The tests start their own servers, so the services and
# the PostgreSQL cluster that come with new packages start neither now nor at boot. Existing ones are left alone.
#
# Usage: scripts/install-packages.sh PACKAGE...
set -euo pipefail
export PATH=$PATH:/usr/sbin:/sbin DEBIAN_FRONTEND=noninteractive
policy=/usr/sbin/policy-rc.d
work=$(mktemp -d)

# services lists the installed services, and the sockets and timers that start them.
services() {
	find /etc/init.d /lib/systemd/system/ -maxdepth 1 -type f -printf '%f\n' 2>/dev/null |
		sed -n 's/\.service$//; /@/d; /^[^.]*$/p; /\.\(socket\|timer\)$/p' | sort -u || true
}
clusters() { find /etc/postgresql -name start.conf 2>/dev/null | sort || true; }
apt() { apt-get -q -y -o DPkg::Lock::Timeout=300 "$@" >>"$work/log" 2>&1; }

finish() {
	rm -f $policy
	[ ! -e $policy.before-pgherd ] || mv $policy.before-pgherd $policy
	for file in $(clusters | comm -13 "$work/clusters" -); do
		sed -i 's/^auto$/manual/' "$file"
		echo "setup: the new PostgreSQL cluster is not started; to start it at boot, edit $file"
	done
	for service in $(services | comm -13 "$work/services" -); do
		case $service in
		ssh | ssh.socket | pgpool2 | slapd | patroni | etcd | haproxy | pgbouncer | prometheus*)
			{ systemctl disable "$service" || update-rc.d "$service" disable; } >>"$work/log" 2>&1 || true
			rm -f /etc/systemd/system/*.wants/"$service"{,.service}
			echo "setup: the new service $service is not started; to use it, run: systemctl enable --now $service"
			;;
		esac
	done
	rm -rf "$work"
}

services >"$work/services"
clusters >"$work/clusters"
# A package asks this program before it starts or stops a service. It expires by itself if this script is killed.
if [ -e $policy ] && ! grep -q "pgherd's set-up" $policy; then
	mv $policy $policy.before-pgherd
fi
trap finish EXIT
cat >$policy <<END
#!/bin/sh
# Written by pgherd's set-up.
[ ! -d /proc/$$ ] || exit 101
[ ! -x $policy.before-pgherd ] || exec $policy.before-pgherd "\$@"
END
chmod 755 $policy

apt update || true # The installation reports it if the lists do not suffice.
if ! apt install --no-install-recommends --no-upgrade --no-remove "$@"; then
	for package; do # One package that the distribution lacks must not keep out the others.
		apt install --no-install-recommends --no-upgrade --no-remove "$package" || tail -3 "$work/log" >&2
	done
fi
