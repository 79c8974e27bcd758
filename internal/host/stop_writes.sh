# Ends the sessions of a server: sh -c <childrenScript and this> pgherd PID DATA_DIRECTORY HUNDREDTHS_OF_A_SECOND
# It prints a line if it has had to kill the server.
# shellcheck shell=dash disable=SC2086,SC2154,SC3013
postmaster=$1 directory=$2
auxiliary='logger|stats collector|checkpointer( performing [a-z-]+ checkpoint)?|background writer|walwriter|walsummarizer|io worker [0-9]+'

runs() { [ "/proc/$postmaster/cwd" -ef "$directory" ]; }
stopping() { grep -qs '^stopping' "$directory/postmaster.pid"; }
clock() { read -r now _ </proc/uptime && now=${now%.*}${now#*.}; }

# select_children OPTION TITLES sets $list to the children that have one of the titles (-l), or have none (-L).
select_children() {
	list=$(grep -ls "^PPid:.$postmaster\$" /proc/[0-9]*/status | sed 's/status$/cmdline/')
	list=$([ -z "$list" ] || grep "$1" -szE "^postgres: (.*: )?($2) *\$" $list | cut -d/ -f3)
}

runs || exit 0
kill -INT "$postmaster" || ! runs || exit
clock
deadline=$((now + $3))

# The archive may be unreachable. After SIGTERM, the archiver finishes its file and begins no other.
select_children -l "$archiver"
[ -z "$list" ] || kill -TERM $list 2>/dev/null

# A WAL sender would wait for its standby until wal_sender_timeout. The signal is repeated, because a process whose
# peer is cut off may block while it reports the first one.
while runs && clock && [ "$now" -lt "$deadline" ]; do
	stopping && refuses_sessions=yes
	select_children -L "$auxiliary|$archiver"
	[ -z "$list" ] && [ "$refuses_sessions" ] && exit 0
	[ -z "$list" ] || kill -TERM $list 2>/dev/null
	sleep 0.05
done

runs || exit 0
if stopping; then
	select_children -L "$auxiliary|$archiver|walsender .*"
	[ -n "$list" ] || exit 0
fi
kill -STOP "$postmaster" 2>/dev/null || exit 0 # It must not fork after its children have been listed.
select_children -L "$archiver"
kill -KILL $list "$postmaster" 2>/dev/null
echo killed
