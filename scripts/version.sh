#!/usr/bin/env bash
# Prints the time and the ID of the checked-out commit, as pgherd reports them after its release
# number. It prints nothing outside a Git checkout.
set -euo pipefail
cd "$(dirname "$0")/.."
in_checkout() { TZ=UTC git -c safe.directory="$PWD" "$@" 2>/dev/null; }

[ -e .git ] || exit 0
commit=$(in_checkout log -1 --abbrev=12 --date=format-local:%Y%m%d%H%M%S --format=%cd.%h) || exit 0
[ -z "$(in_checkout status --porcelain --untracked-files=no)" ] || commit+=.modified
echo "$commit"
