#!/bin/sh
# Runs after the deb or the rpm is installed or upgraded.
set -e

# restart lets a new process take over the clients. The package is installed even if that fails.
restart() {
	if systemctl restart pgherd 2>/dev/null; then return; fi
	if [ -e /run/pgherd/restart-refused ]; then
		echo "pgherd: the restart was refused, so the old version runs until you run: systemctl restart pgherd"
	else
		echo "pgherd: warning: the new version has not started; see systemctl status pgherd"
	fi
	journalctl --unit=pgherd --since=-1min --output=cat | grep '^pgherd: ' | tail -n 1
}

if ! getent passwd pgherd >/dev/null; then
	if command -v systemd-sysusers >/dev/null; then
		systemd-sysusers pgherd.conf
	else
		useradd --system --user-group --home-dir /var/lib/pgherd --shell /usr/sbin/nologin pgherd
	fi
	# The group postgres may create sockets in /run/postgresql, where clients look for them.
	if getent group postgres >/dev/null; then usermod --append --groups postgres pgherd; fi
	if [ -d /var/lib/pgherd ]; then chown pgherd: /var/lib/pgherd; fi # A purge may have left a file there.
fi
chgrp pgherd /etc/pgherd /etc/pgherd/pgherd.yaml
if [ -e /usr/local/lib/systemd/system/pgherd.service ]; then
	echo "pgherd: the systemd unit of an older installation overrides the packaged unit; to remove that installation, run:" \
		"rm /usr/local/bin/pgherd /usr/local/lib/systemd/system/pgherd.service; systemctl daemon-reload"
fi
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	if systemctl --quiet is-active pgherd; then
		if grep -qs keeper "/proc/$(systemctl show --property=MainPID --value pgherd)/comm"; then
			restart
		else # The running version cannot hand over its clients, so the administrator chooses when to restart.
			echo "pgherd: the old version is still running; to start the new version, run: systemctl restart pgherd"
		fi
	fi
fi
