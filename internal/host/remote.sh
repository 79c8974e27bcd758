# Runs a program on a remote host: sh -c <this> pgherd DIRECTORY PROGRAM ARGUMENT...
#
# Standard input begins with the environment, one NAME=value per line, because any user
# can read a command line. A line with the mode follows. After "feed", the remaining
# input goes to the program. After "run", the program gets no input, and end of input
# means that the connection has closed, so the program is terminated. sshd has made
# this script the leader of a process group.
echo 'pgherd: logged in' >&2
mode=
while IFS= read -r line; do
	case $line in
	*=*) export "$line" ;;
	*) mode=$line && break ;;
	esac
done
cd "$1" || exit 126
shift
case $mode in
feed) exec "$@" ;;
run) ;;
*) exit 126 ;; # The input was truncated, so the environment may be incomplete.
esac

exec 3<&0 4>&2 2>/dev/null # Discard the messages of the shell itself.
trap 'kill -KILL $!; exit 143' TERM # This runs after the program exits, or before it has started.
(
	trap '' TERM
	read -r line <&3
	for pause in .1 .4 1.5 3; do # Repeat, because a program that is just starting may miss the signal.
		kill -TERM 0
		sleep $pause
	done
	kill -KILL 0
) >/dev/null 4>&- &
guard=$!
"$@" </dev/null 2>&4 3<&- 4>&-
status=$?
kill -KILL $guard
exit $status
