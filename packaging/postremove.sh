#!/bin/sh
# Runs after the package is removed. apt purge also deletes the configuration, the state, the logs
# and the user pgherd. apt remove and rpm -e keep them.
set -e
[ ! -d /run/systemd/system ] || systemctl daemon-reload
case "${1-}" in remove | purge | 0) ;; *) exit 0 ;; esac

# Only an administrator can know whether a primary that failover.self_fence holds has been replaced.
for hold in /var/lib/pgherd/*.service.hold; do
	[ -e "$hold" ] || continue
	unit=$(basename "$hold" .hold)
	echo "pgherd: warning: $hold keeps $unit from starting, because that primary may have been replaced."
	echo "pgherd: make sure that no other node is the primary, and then run: rm $hold; systemctl start $unit"
done >&2

[ "$1" = purge ] || exit 0
rm -rf /etc/pgherd /var/log/pgherd
if [ -d /var/lib/pgherd ]; then
	find /var/lib/pgherd/ -mindepth 1 ! -name '*.service.hold' -delete
	rmdir /var/lib/pgherd 2>/dev/null || chown -hR root: /var/lib/pgherd
fi
if getent passwd pgherd >/dev/null; then userdel pgherd; fi
if getent group pgherd >/dev/null; then groupdel pgherd; fi
