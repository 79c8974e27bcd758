#!/usr/bin/env bash
# Runs one group of Go tests and prints a line for each test as it ends.
#
#   scripts/test.sh quick   everything but the long tests and the chaos tests
#   scripts/test.sh long    the long tests
#   scripts/test.sh race    the quick tests and the chaos tests under the race detector
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}

# The long tests run without the race detector: they measure memory, have one goroutine, take minutes in another program,
# or build the last release.
long='HistoryFaults|MajorUpgrade|Allocate|StaySmall|TestIdleClients|TestClientBurst|TestChurn|Model$|PgxSuite|ShapesThatCome|ShapesOutOfUse|CorpusKeys|CorpusTokens|Monsters|SchemaScript|TestLastRelease|TestRestartCluster|TestCacheOfSeveralInstances'
# The chaos tests run only with the race detector: they repeat under random faults what a quicker test does once.
chaos='Chaos$|TestCacheHistory$|FleetCut$|TestStorm$|RecoveryKilled|RecoveryUnderPgbench|CrashInTheSwap|OtherKernels'

# These tests assert a time limit, and are retried once if they fail. Do not add a test of data
# integrity, consistency or access control.
clock='^(TestPromoteTellsAllObstacles|TestAddressMoves|TestLargeJoin)$'

# The slowest packages start first, so that none runs alone at the end.
packages=(./cmd/e2e ./server ./failover ./failover/decide ./recovery ./...)

output=$(mktemp)
trap 'rm -f "$output"' EXIT

# A failed test prints the logs of its servers after its own message, so run repeats the messages at the end.
run() {
	"$go" run gotest.tools/gotestsum@v1.13.0 --format testname --hide-summary skipped -- \
		-count=1 -vet=off -timeout 45m "$@" "${packages[@]}" | tee "$output" && return
	echo "The failures, without the logs:"
	sed -n '/^=== FAIL: /,$p' "$output" | grep -E '^(=== FAIL: |panic: |WARNING: DATA RACE| +[a-z_]+\.go:[0-9]+: )' |
		grep -vE '\.go:[0-9]+: ([0-9-]{10}T|the server log )' | cut -c1-400
	return 1
}

echo "PGHERD_SEED=${PGHERD_SEED-1}"
# Most tests wait for PostgreSQL most of the time, so several run on each processor.
case ${1-} in
quick)
	run -p 3 -parallel 3 -skip "$long|$chaos|$clock"
	packages=(./failover ./internal/fleet ./admin/internal/livesql)
	run -run "$clock" || run -run "$clock"
	;;
long) run -p 2 -parallel 2 -run "$long" ;;
race) run -race -p 3 -parallel 2 -skip "${long/|TestChurn/}|$clock" ;;
*)
	echo "usage: scripts/test.sh quick|long|race" >&2
	exit 2
	;;
esac
