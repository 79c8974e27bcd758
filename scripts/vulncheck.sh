#!/usr/bin/env bash
# Fails if govulncheck finds that pgherd calls code with a known vulnerability, unless SECURITY.md
# explains why that one does no harm. It needs jq. The arguments are passed to govulncheck.
set -euo pipefail
cd "$(dirname "$0")/.."

# govulncheck cannot exempt a finding, so this script filters its output. With -format json, it fails
# only if it cannot run.
explained='["GO-2026-4518"]'
found=$("${GO:-go}" run golang.org/x/vuln/cmd/govulncheck@v1.11.0 -format json "$@" ./cmd/pgherd |
	jq -r --argjson explained "$explained" '.finding | select(.trace[0].function and (.osv | IN($explained[]) | not))
		| "\(.osv) in \(.trace[0].module), fixed in \(.fixed_version // "no release"): https://pkg.go.dev/vuln/\(.osv)"' | sort -u)
if [ -n "$found" ]; then
	echo "vulncheck: pgherd calls code with these known vulnerabilities:" >&2
	echo "$found" >&2
	exit 1
fi
echo "vulncheck: no known vulnerability other than $explained"
