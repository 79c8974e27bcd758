#!/usr/bin/env bash
# Installs the Python and Node.js stacks of `make stacks` in the directory DIR. It needs micromamba, but not root.
# The Java and Ruby stacks are the distribution's packages, which scripts/setup.sh installs.
#
#   scripts/install-stacks.sh DIR
set -euo pipefail

dir=$(realpath -m "${1:?usage: scripts/install-stacks.sh DIR}")
schema=$(cd "$(dirname "$0")/.." && pwd)/cmd/e2e/stacks/schema.prisma
conda=(python=3.13 asyncpg=0.31.0 django=6.0.3 psycopg=3.2.3 sqlalchemy=2.1.4 greenlet=3.5.5 nodejs=22)
npm=(pg@8.23.1 postgres@4.4.0 drizzle-orm@0.45.4 prisma@7.10.1 @prisma/client@7.10.1 @prisma/adapter-pg@7.10.1)

wanted="${conda[*]} ${npm[*]}"
if [ "$(cat "$dir/installed" 2>/dev/null)" = "$wanted" ] && cmp -s "$schema" "$dir/npm/schema.prisma"; then
	exit 0
fi
if ! command -v micromamba >/dev/null; then
	echo "install-stacks: install micromamba first; Python, its packages and Node.js come from conda-forge" >&2
	exit 1
fi

echo "install-stacks: installing about 1 GB in $dir: $wanted"
mkdir -p "$dir/npm"
rm -f "$dir/installed"
micromamba create --yes --prefix "$dir/conda" --override-channels --channel conda-forge "${conda[@]}"
PATH=$dir/conda/bin:$PATH
cd "$dir/npm"
npm install --prefix . --save-exact --ignore-scripts --no-audit --no-fund "${npm[@]}"
cp "$schema" .
# Only Prisma Migrate needs the schema engine. The variables keep Prisma from downloading it and from looking for updates.
PRISMA_SCHEMA_ENGINE_BINARY=/bin/false CHECKPOINT_DISABLE=1 node_modules/.bin/prisma generate --no-hints
echo "$wanted" >"$dir/installed"
