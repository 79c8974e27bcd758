#!/usr/bin/env bash
# Lists the checks and tests of the last make test that this host could not run; see pgtest.Unavailable.
set -euo pipefail
cd "$(dirname "$0")/.."
list=$(
	for program in shellcheck flake8 mypy; do
		command -v $program >/dev/null || echo "  the linter $program, which is not installed"
	done
	sed -n 's/.*"Output":".*: skipped because \(.*\)\\n"}$/\1/p' bin/test-results/quick.json | sort | uniq -c |
		sed 's/^ *1 /  1 test, because /; t; s/^ *\([0-9]*\) /  \1 tests, because /'
)
[ -z "$list" ] || printf 'This host has skipped:\n%s\n' "$list"
