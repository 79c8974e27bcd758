#!/usr/bin/env bash
# Repeats the randomized tests, and the tests that depend on the cluster's shape, with a new seed
# in each round. It stops at the first failure. Consecutive seeds give a test each shape in turn.
# To repeat a round's choices, run PGHERD_SEED=<seed> go test -run <test>.
#
# Usage: scripts/explore.sh [DURATION]    (default 1m)
set -euo pipefail
cd "$(dirname "$0")/.."
random=$(scripts/random-tests.sh)
shapes='^Test(Follow|Rewind|Rebuild|Switchover|PrimaryKilled|PrimaryStopped|StandbyWasAway)'
mapfile -t packages < <(printf '%s\n' "$random" recovery | cut -d' ' -f1 | sort -u)
first=$(od -An -N6 -tu8 /dev/urandom)

dir=$(mktemp -d)
sleep "${1:-1m}" &
clock=$!
trap 'kill $clock 2>/dev/null || true; rm -rf "$dir"' EXIT
for package in "${packages[@]}"; do
	go test -c -o "$dir/${package//\//-}.test" "./$package"
done

# explore PACKAGE PATTERN runs the matching tests of one package with the seed of this round.
explore() {
	if ! (cd "$1" && PGHERD_SEED=$((first + round)) "$dir/${1//\//-}.test" -test.timeout 1h -test.run "$2") >"$dir/log" 2>&1; then
		cat "$dir/log"
		echo "explore: $1 failed with PGHERD_SEED=$((first + round))"
		exit 1
	fi
}

for ((round = 1; ; round++)); do
	for package in "${packages[@]}"; do
		tests=$(sed -n "s|^$package ||p" <<<"$random" | paste -sd'|')
		explore "$package" "^($tests)\$|$shapes"
	done
	echo "explore: round $round passed"
	kill -0 $clock 2>/dev/null || break
done
