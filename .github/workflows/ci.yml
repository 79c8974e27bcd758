name: CI

on:
  push:
    branches: [main]
  pull_request:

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
        postgres: [13, 19] # the oldest and the newest supported version
    env:
      POSTGRES: ${{ matrix.postgres }}
    steps:
      - uses: actions/checkout@v4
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
