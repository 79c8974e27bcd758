name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1" # A vulnerability can be published while the code does not change.
  workflow_call: # release.yml runs these jobs first.

permissions:
  contents: read

jobs:
  test:
    name: PostgreSQL ${{ matrix.postgres }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        postgres: [13, 15, 18, 19] # 13 and 19 are the oldest and the newest supported version.
    env:
      POSTGRES: ${{ matrix.postgres }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - name: Install PostgreSQL from the PostgreSQL project's repository
        run: |
          sudo apt-get purge -y 'postgresql-[0-9]*'
          sudo apt-get update
          sudo apt-get install -y postgresql-common
          sudo /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
          sudo apt-get install -y "postgresql-$POSTGRES"
      - name: Run all checks and tests
        # The tests that cut the network need root for their network namespaces.
        run: sudo --preserve-env=CI env "PATH=$PATH" "PGHERD_TEST_BIN=/usr/lib/postgresql/$POSTGRES/bin" .ci/run

  vulnerabilities:
    name: govulncheck
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26" # Releases are built with the newest patch release, not with that of go.mod.
          check-latest: true
      - run: scripts/vulncheck.sh
