#!/usr/bin/env bash
# Runs one group of Go tests, prints a line for each test as it ends, and saves the results with their
# durations in bin/test-results. A test declares its own group; see internal/testsupport/pgtest/groups.go.
#
#   scripts/test.sh quick    all tests but the Long ones
#   scripts/test.sh race     under the race detector: the tests that need no server, in the packages that start
#                            goroutines, and the quick tests that are declared Race
#   scripts/test.sh long     the Long tests that are not Timed, under the race detector if they are declared Race,
#                            and all Rounds of the other tests
#   scripts/test.sh timing   the Timed tests, one at a time and with their time limits
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}
results=bin/test-results
mkdir -p "$results"

# run NAME ARGUMENT... runs go test. A failed test prints the logs of its servers after its own message, so run
# repeats the messages at the end.
run() {
	local output=$results/$1.txt json=$results/$1.json
	shift
	"$go" run gotest.tools/gotestsum@v1.13.0 --format testname --hide-summary skipped --jsonfile "$json" -- \
		-count=1 -vet=off -timeout 45m "$@" | tee "$output" && return
	echo "The failures, without the logs:"
	sed -n '/^=== FAIL: /,$p' "$output" | messages | cut -c1-400
	exit 1
}

# messages copies the first lines of each message of a failed test. Some errors name their cause only after the
# first line.
messages() {
	awk '
		/^(=== FAIL: |panic: |WARNING: DATA RACE)/ { print }
		!/^        / { left = 0 }
		/^ +[a-z_]+\.go:[0-9]+: / { left = /\.go:[0-9]+: ([0-9]+-[0-9]+-[0-9]+T|the server log )/ ? 0 : 4 }
		left-- > 0'
}

# declared CONDITION prints the package and the name of each test whose declarations meet the condition, which is
# an expression of awk over the variables Long, Rounds, Race and Timed.
declared() {
	# shellcheck disable=SC2016 # The dollar signs belong to awk.
	find . -name '*_test.go' -not -path './bin/*' -print0 | xargs -0 awk '
		/^func / { name = $2; sub(/\(.*/, "", name); Long = Rounds = Race = Timed = 0 }
		/pgtest\.Rounds\(/ { Rounds = 1 }
		$1 == "pgtest.Long(t)" { Long = 1 }
		$1 == "pgtest.Race(t)" { Race = 1 }
		$1 == "pgtest.Timed(t)" { Timed = 1 }
		/^}/ && name ~ /^Test/ && ('"$1"') { dir = FILENAME; sub(/\/[^\/]*$/, "", dir); print dir, name }
		/^}/ { name = "" }' | sort
}

# run_declared NAME CONDITION ARGUMENT... runs those tests.
run_declared() {
	local name=$1 tests packages
	tests=$(declared "$2")
	shift 2
	if [ -z "$tests" ]; then
		echo "test: no test is declared for the group $name" >&2
		exit 1
	fi
	mapfile -t packages < <(cut -d' ' -f1 <<<"$tests" | uniq)
	run "$name" "$@" -run "^($(cut -d' ' -f2 <<<"$tests" | paste -sd'|'))\$" "${packages[@]}"
}

# The race detector leaves out the Raft library's own memory accesses. When a member moves, that library overwrites
# the member's ID with an equal string while updateLastAppended reads it without a lock.
race=(-race -gcflags=github.com/hashicorp/raft=-race=false)

echo "PGHERD_SEED=${PGHERD_SEED-1}"
# Most tests wait for PostgreSQL much of the time, so several run on each processor.
case ${1-} in
quick)
	# The slowest packages start first, so that none runs alone at the end.
	# Go's build cache does not keep test programs, but Go does not link one again that it finds at -o.
	run quick -p 3 -parallel 3 -ldflags=-s -o bin/tests/ \
		./cmd/e2e ./server ./recovery ./failover ./internal/host ./internal/fleet ./sqlparse ./...
	;;
race)
	mapfile -t concurrent < <(grep -rlE --include='*.go' --exclude='*_test.go' --exclude-dir=bin '^\s*go [a-z]|\.Go\(' . | xargs dirname | sort -u)
	run race-short "${race[@]}" -short -p 2 -parallel 2 "${concurrent[@]}"
	run_declared race 'Race && !Long' "${race[@]}" -p 2 -parallel 2
	;;
long)
	run_declared long 'Rounds || (Long && !Race && !Timed)' -p 2 -parallel 2
	run_declared long-race 'Long && Race && !Timed' "${race[@]}" -p 2 -parallel 2
	;;
timing) PGHERD_TIMING=1 run_declared timing Timed -p 1 -parallel 1 ;;
*)
	echo "usage: scripts/test.sh quick|race|long|timing" >&2
	exit 2
	;;
esac
echo "test: the group $1 took $((SECONDS / 60)) min $((SECONDS % 60)) s"
