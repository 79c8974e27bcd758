#!/usr/bin/env bash
# Runs the linters and the type checker. In CI, a check that cannot run fails.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}

missing() {
	echo "lint: $1" >&2
	exit 1
}

# go_tool MODULE@VERSION ARGUMENT... runs a pinned tool, which Go downloads on first use.
go_tool() {
	"$go" run "$1" -version >/dev/null || missing "cannot download or build $1; check the network and GOPROXY"
	"$go" run "$@"
}

# scripts NAME_PATTERN lists the scripts that are checked.
scripts() {
	find . -name "$1" -not -path './bin/*' -not -path './.git/*' | cut -c3- | grep -vxFf scripts/unlinted.txt
}

# on_each PROGRAM ARGUMENT... runs an installed linter on the files that its input names.
on_each() {
	if command -v "$1" >/dev/null; then
		xargs "$@"
	elif [ -n "${CI-}" ]; then
		missing "$1 is not installed; run scripts/setup.sh lint"
	else
		echo "lint: skipped $(wc -l) files, because $1 is not installed"
	fi
}

echo "lint: go mod tidy"
"$go" mod tidy -diff || missing "go.mod is not tidy, or its modules cannot be downloaded; run go mod tidy"
if [ -n "${CI-}" ]; then # This downloads Prometheus, which only make alerts needs.
	"$go" -C dashboards list -deps -test . >/dev/null || missing "make alerts cannot be built; run go mod tidy in dashboards"
fi

echo "lint: staticcheck"
go_tool honnef.co/go/tools/cmd/staticcheck@v0.7.0 ./...

echo "lint: shellcheck"
scripts '*.sh' | on_each shellcheck .ci/run

echo "lint: flake8 and mypy"
scripts '*.py' | on_each flake8 --max-line-length 140
scripts '*.py' | grep -v testdata/ | on_each mypy --disallow-untyped-defs --follow-imports silent --cache-dir bin/mypy

echo "lint: actionlint"
go_tool github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 .github/workflows/*.yml
