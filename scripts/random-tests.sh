#!/usr/bin/env bash
# Prints the package and the name of each randomized test: one that calls pgtest.Seed, itself or through the helpers
# of its package. Helpers are matched by name, so the list may have a few tests too many.
set -euo pipefail
cd "$(dirname "$0")/.."

grep -rl --include='*_test.go' --exclude-dir=bin 'pgtest\.Seed(' . | xargs dirname | sort -u | while read -r package; do
	awk -v package="${package#./}" '
		/^func / { name = $0; sub(/^func (\([^)]*\) )?/, "", name); sub(/[[(].*/, "", name) }
		name != "" && !/^\t*\/\// {
			if (/pgtest\.Seed\(/) random[name] = 1
			for (n = split($0, words, /[^A-Za-z0-9_]+/); n > 0; n--) uses[name, words[n]] = 1
		}
		/^}/ || /^func .*}$/ { name = "" }
		END {
			do {
				added = 0
				for (pair in uses) {
					split(pair, names, SUBSEP)
					if (names[2] in random && !(names[1] in random)) added = random[names[1]] = 1
				}
			} while (added)
			for (name in random) if (name ~ /^Test/) print package, name
		}' "$package"/*_test.go | sort
done
