#!/usr/bin/env bash
# Runs one group of Go tests, prints a line for each package and the failures, and saves each test's result and
# duration in bin/test-results. A test declares its own group; see internal/testsupport/pgtest/groups.go.
#
#   scripts/test.sh quick    all tests but the Long ones, and the Variants only with PGHERD_TEST_VARIANTS=1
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

# usable_cores prints the number of cores, or less if a container's quota or the memory allows less. The tests for
# one core need about 1.5 GB.
usable_cores() {
	{
		nproc
		awk '$1 == "MemAvailable:" { print int($2 / 1.5e6) }' /proc/meminfo
		awk '$1 != "max" { print int($1 / $2) }' /sys/fs/cgroup/cpu.max || true
		awk '$1 != "max" { print int($1 / 1.5e9) }' /sys/fs/cgroup/memory.max || true
	} 2>/dev/null | sort -n | awk 'NR == 1 { print ($1 < 1 ? 1 : $1) }'
}

# go_test ARGUMENT... runs go test. The compiler and the linker are faster if they collect garbage less often. The tests
# do not inherit that setting, because it would replace pgherd's own.
go_test() {
	GOGC=400 GOMEMLIMIT=1GiB "$go" test -json -count=1 -vet=off -timeout 45m -exec 'env -u GOGC -u GOMEMLIMIT' "$@"
}

# summarize NAME saves the output of go_test, and prints what a reader needs of it.
summarize() {
	tee "$results/$1.json" | "$go" run ./internal/testsupport/summary | tee "$results/$1.txt"
}

# quick_tests runs the small packages first, so that results appear early. Of the large ones, the slowest start first, so
# that none runs alone for long at the end.
quick_tests() {
	local small status=0
	local large=(./cmd/e2e ./server ./failover ./recovery ./internal/host ./internal/fleet)
	# Go's build cache does not keep test programs, but Go does not link one again that it finds at -o.
	local flags=(-parallel $((cores + 1)) -ldflags=-s -o bin/tests/)
	mapfile -t small < <("$go" list -e ./... | grep -vxFf <("$go" list -e "${large[@]}"))
	go_test -p $((cores + 1)) "${flags[@]}" "${small[@]}" || status=1
	go_test -p "$large_packages" "${flags[@]}" "${large[@]}" || status=1
	return $status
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
	go_test "$@" -run "^($(cut -d' ' -f2 <<<"$tests" | paste -sd'|'))\$" "${packages[@]}" | summarize "$name"
}

# The race detector leaves out the Raft library's own memory accesses. When a member moves, that library overwrites
# the member's ID with an equal string while updateLastAppended reads it without a lock.
race=(-race -gcflags=github.com/hashicorp/raft=-race=false)

cores=${PGHERD_TEST_CORES:-$(usable_cores)}
# Most tests wait for PostgreSQL much of the time, so several run on each core. Still more would be slower, because
# each running cluster also works in the background.
large_packages=$((cores / 2 + 1))
parallel=(-p "$large_packages" -parallel "$cores")

echo "PGHERD_SEED=${PGHERD_SEED-1} PGHERD_TEST_CORES=$cores"
case ${1-} in
quick) quick_tests | summarize quick ;;
race)
	mapfile -t concurrent < <(grep -rlE --include='*.go' --exclude='*_test.go' --exclude-dir=bin '^\s*go [a-z]|\.Go\(' . | xargs dirname | sort -u)
	go_test "${race[@]}" -short "${parallel[@]}" "${concurrent[@]}" | summarize race-short
	run_declared race 'Race && !Long' "${race[@]}" "${parallel[@]}"
	;;
long)
	run_declared long 'Rounds || (Long && !Race && !Timed)' "${parallel[@]}"
	run_declared long-race 'Long && Race && !Timed' "${race[@]}" "${parallel[@]}"
	;;
timing) PGHERD_TIMING=1 run_declared timing Timed -p 1 -parallel 1 ;;
*)
	echo "usage: scripts/test.sh quick|race|long|timing" >&2
	exit 2
	;;
esac
