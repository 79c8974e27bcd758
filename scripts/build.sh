#!/usr/bin/env bash
# Compiles pgherd into bin, and says that it still does while that takes long: a compiler
# is silent, and the first time it has PostgreSQL's parser to do.
set -euo pipefail
while sleep 10 >/dev/null 2>&1; do echo "still compiling: ${SECONDS} s"; done &
clock=$!
trap 'kill $clock 2>/dev/null || true' EXIT
"${GO:-go}" build -ldflags "-X main.commit=$(scripts/version.sh)" -o bin/pgherd ./cmd/pgherd
