#!/bin/sh
# Prepares a database host for pgherd. Run it there as root, after PostgreSQL is installed.
# It lets pgherd log in as the owner of the data directory, and lets that user start and stop
# PostgreSQL's systemd units, and no others. It is safe to run it again.
# With the argument "undo", it removes what it and the other members' scripts have added.
set -eu

owner=@OWNER@
key=@KEY@
units=@UNITS@

rule=/etc/polkit-1/rules.d/50-pgherd.rules
checker=/usr/local/sbin/pgherd-unit-allowed
helper=/usr/local/sbin/pgherd-systemctl
pam=$(readlink -m /etc/pam.d/sshd)
PATH=$PATH:/usr/sbin:/sbin

say() { echo "pgherd host: $*"; }
fail() { say "$@" >&2 && exit 1; }

# write FILE MODE replaces a file with the standard input.
write() { cat >"$1.new" && chmod "$2" "$1.new" && mv -f "$1.new" "$1"; }

authorize_key() {
	home=$(getent passwd "$owner" | cut -d: -f6)
	# The owner writes the file, because root must not follow that user's symbolic links.
	runuser -u "$owner" -- sh -es "$home/.ssh" "$key" <<-'END'
		umask 077
		mkdir -p "$1"
		file=$1/authorized_keys
		grep -sv '^ *#' "$file" | grep -qF "$2" && exit
		[ ! -s "$file" ] || [ -z "$(tail -c 1 "$file")" ] || echo >>"$file"
		echo "restrict $2 pgherd" >>"$file"
	END
	if command -v restorecon >/dev/null; then restorecon -R "$home/.ssh"; fi # This is for SELinux.
	say "pgherd's key may log in as $owner"
}

# find_units adds the packages' units and those of earlier runs.
find_units() {
	known=$(systemctl list-unit-files --type=service --no-legend --full | cut -d' ' -f1)
	for unit in $units; do exists "$unit" || fail "the unit $unit does not exist"; done
	earlier=$(cat $rule $helper 2>/dev/null | sed -n 's,^[/#]* Units: ,,p')
	packaged=$(echo "$known" | grep -xE 'postgresql(-[0-9]+)?@?\.service' || true)
	units=$(for unit in $units $earlier $packaged; do if exists "$unit"; then echo "$unit"; fi; done | sort -u | paste -sd' ')
	[ -n "$units" ] || fail "found no unit of PostgreSQL; install its package, or name your unit with pgherd host --unit"
	pattern="^($(echo "$units" | sed 's/\./[.]/g; s/@\[/@[A-Za-z0-9_.-]+[/g; s/ /|/g'))\$"
}
exists() { echo "$known" | grep -qxF -e "$1" -e "${1%%@*}@.service"; }

# The test runs at each request, because a unit may be removed later. Under a name without a unit file, systemd-run
# could start a command as root. Debian's units may also lead to the clusters of other users.
write_checker() {
	(umask 022 && mkdir -p "${checker%/*}")
	write $checker 755 <<-END
		#!/bin/sh
		# Written by the script of "pgherd host". It succeeds if $owner may start and stop the given unit.
		PATH=/usr/bin:/bin
		printf %s "\$1" | grep -qzE '$pattern' || exit 1
		case \$1 in
		postgresql.service) clusters='*/*' ;;
		postgresql@*) clusters=\$(echo "\$1" | sed 's/.*@//; s/[.]service\$//; s,-,/,') ;;
		*) clusters=none ;;
		esac
		for cluster in /etc/postgresql/\$clusters/; do
		    [ ! -e "\$cluster" ] || [ "\$(stat -c %U "\$cluster")" = $owner ] || exit 1
		done
		for dir in /etc /run /usr/local/lib /usr/lib /lib; do
		    if [ -f "\$dir/systemd/system/\$1" ] || [ -f "\$dir/systemd/system/\${1%%@*}@.service" ]; then exit 0; fi
		done
		exit 1
	END
}

# These settings matter only if a member of the fleet runs on this host.
order_units() {
	for unit in $units; do
		(umask 022 && mkdir -p "/etc/systemd/system/$unit.d")
		write "/etc/systemd/system/$unit.d/pgherd.conf" 644 <<-END
			# Written by the script of "pgherd host".
			[Unit]
			# In a shutdown of the host, the server runs until pgherd has switched over.
			Before=pgherd.service
			[Service]
			# With failover.self_fence, a primary starts only while pgherd runs, and so not at boot.
			# Status 255 makes the start fail. A unit that systemd would then restart is skipped instead.
			ExecCondition=+/bin/sh -c 'hold=/var/lib/pgherd/%n.hold; [ -e "\$hold" ] && [ ! -e /run/pgherd ] || exit 0; \\
			    echo "<3>pgherd keeps this primary stopped, because it may have been replaced."; \\
			    echo "<3>Start pgherd, or make sure that no other node is the primary and run:"; \\
			    echo "<3>rm \$hold; systemctl start %n"; \\
			    systemctl show --property=Restart %n | grep -q =no || exit 1; exit 255'
		END
	done
	systemctl daemon-reload
}

# For five minutes before a scheduled shutdown, pam_nologin refuses all users but root. The switchover needs the
# owner's login, so two rules skip that module for the owner. While the host boots, it still applies, because the
# data directory may not be mounted yet.
allow_login_before_shutdown() {
	nologin='^account.*pam_nologin'
	grep -qs "$nologin" "$pam" || return 0
	if sed "/ # pgherd\$/d; /$nologin/q" "$pam" | grep -qE '^account.*\[[^]]*=[0-9]'; then # A new rule would shift the jump.
		say "warning: $pam has jumps of its own; let $owner skip pam_nologin there, or a scheduled reboot gets no switchover"
		return
	fi
	owners=$({ sed -n 's/.* user in \(.*\) # pgherd$/\1/p' "$pam" | tr : '\n' && echo "$owner"; } | sort -u | paste -sd:)
	edit_pam -e "0,/$nologin/{/$nologin/i\\
account [success=ignore default=1] pam_succeed_if.so quiet user in $owners # pgherd\\
account [success=1 default=ignore] pam_exec.so quiet /bin/sh -c [! grep -qs booting /run/nologin] # pgherd
}"
	say "$owner may log in while a shutdown is scheduled"
}
edit_pam() { sed -i -e '/ # pgherd$/d' "$@" "$pam"; }

undo() {
	for hold in /var/lib/pgherd/*.service.hold; do
		[ ! -e "$hold" ] || fail "$hold marks a primary that may have been replaced; stop pgherd, and if the file stays, remove it once you know that no other node is the primary"
	done
	keys=$(getent passwd "$owner" | cut -d: -f6)/.ssh/authorized_keys
	[ ! -e "$keys" ] || runuser -u "$owner" -- sed -i '/^restrict .* pgherd$/d' "$keys"
	[ ! -e "$pam" ] || edit_pam
	grep -ls '^# Written by the script of "pgherd host"' /etc/systemd/system/*.d/pgherd.conf | xargs -r -d '\n' rm
	rm -f $rule $checker $helper /etc/sudoers.d/pgherd
	[ ! -d /run/systemd/system ] || systemctl daemon-reload
	say "pgherd has no access to this host anymore"
}

allow_by_polkit() {
	write $rule 644 <<-END
		// Written by the script of "pgherd host".
		// Units: $units
		polkit.addRule(function (action, subject) {
		    if (action.id == "org.freedesktop.systemd1.manage-units" && subject.user == "$owner" &&
		        /^(start|stop)\$/.test(action.lookup("verb")) && /$pattern/.test(action.lookup("unit"))) {
		        try {
		            polkit.spawn(["$checker", action.lookup("unit")]);
		            return polkit.Result.YES;
		        } catch (refused) {}
		    }
		});
	END
	systemctl try-restart polkit.service
	rm -f $helper /etc/sudoers.d/pgherd
}

# A wildcard in sudoers would also match further units, so a program checks the arguments.
allow_by_sudo() {
	write $helper 755 <<-END
		#!/bin/sh
		# Written by the script of "pgherd host".
		# Units: $units
		refuse() { echo "pgherd-systemctl: only PostgreSQL's units may be started and stopped" >&2; exit 1; }
		case \$1 in start | stop) ;; *) refuse ;; esac
		case \$#:\$2 in 2:*) unit=\$2 ;; 3:--no-block | 3:--job-mode=isolate) unit=\$3 ;; *) refuse ;; esac
		PATH=/usr/bin:/bin
		$checker "\$unit" || refuse
		exec systemctl "\$@"
	END
	echo "$owner ALL=(root) NOPASSWD: $helper" | write /etc/sudoers.d/pgherd 440
}

main() {
	[ "$(id -u)" = 0 ] || fail "run this script as root"
	getent passwd "$owner" >/dev/null || fail "the user $owner does not exist; install PostgreSQL first"
	cd /
	case $* in '') ;; undo) undo; return ;; *) fail 'the only possible argument is "undo"' ;; esac
	authorize_key
	[ -d /run/systemd/system ] || { say "this host does not run systemd, so it needs nothing else" && return; }
	find_units
	write_checker
	order_units
	allow_login_before_shutdown
	# polkit 0.105, as in Debian 11 and Ubuntu 22.04, cannot tell units apart.
	if [ -d "${rule%/*}" ] && pkaction --version 2>/dev/null | grep -qv ' 0\.105'; then
		allow_by_polkit
	elif [ -d /etc/sudoers.d ] && command -v sudo >/dev/null; then
		allow_by_sudo
	else
		fail "install polkitd (polkit on Red Hat) or sudo, and run this script again"
	fi
	say "$owner may start and stop $units"
}

main "$@" </dev/null
