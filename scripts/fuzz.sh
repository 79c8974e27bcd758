#!/usr/bin/env bash
# Runs every fuzz target for the given time.
#
# Usage: scripts/fuzz.sh [DURATION]    (default 10s)
set -euo pipefail
time=${1:-10s}
log=$(mktemp)
trap 'rm -f "$log"' EXIT

# fuzz PACKAGE TARGET
fuzz() {
	go test -run '^$' -fuzz "^$2\$" -fuzztime "$time" "$1" </dev/null | tee "$log"
}

# Go's fuzzing engine sometimes reports the end of -fuzztime as the target's only failure, without an input.
reported_own_deadline() {
	[ "$(grep '^    ' "$log")" = '    context deadline exceeded' ]
}

grep -rHo --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | while IFS=: read -r file line; do
	target=${line#func }
	package=$(dirname "$file")
	echo "fuzz: $package $target"
	fuzz "$package" "$target" && continue
	reported_own_deadline || exit 1
	fuzz "$package" "$target"
done
