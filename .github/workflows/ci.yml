name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * *" # Every night, the jobs run make test-full. A vulnerability can also be published at any time.
  workflow_call: # release.yml runs these jobs first, also with make test-full.

permissions:
  contents: read

jobs:
  test:
    name: PostgreSQL ${{ matrix.postgres }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        postgres: [13, 15, 18, 19] # The first and the last are the oldest and the newest supported version.
    env:
      POSTGRES: ${{ matrix.postgres }}
      NEWEST: 19
      COMMAND: ${{ (github.event_name == 'schedule' || github.ref_type == 'tag') && 'make test-full' || '.ci/run' }}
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
          sudo /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y -v "$NEWEST" # -v also finds a release candidate.
          sudo apt-get install -y "postgresql-$POSTGRES"
          if [ "$POSTGRES" -lt "$NEWEST" ]; then # One test upgrades to a later version.
            sudo apt-get install -y "postgresql-$NEWEST"
            echo "PGHERD_TEST_NEW_BIN=/usr/lib/postgresql/$NEWEST/bin" >>"$GITHUB_ENV"
          fi
      - name: Run the checks and tests
        # The tests that cut the network need root for their network namespaces.
        run: sudo --preserve-env=CI,PGHERD_TEST_NEW_BIN env "PATH=$PATH" "PGHERD_TEST_BIN=/usr/lib/postgresql/$POSTGRES/bin" sh -c "$COMMAND"
      - name: Save the result and the duration of each test
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: test-results-${{ matrix.postgres }}
          path: bin/test-results

  random:
    name: make ${{ matrix.target }} with new seeds
    if: ${{ github.event_name == 'schedule' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        target: [explore, chaos, disks, fuzz]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: mamba-org/setup-micromamba@v2 # It installs the version to which a test upgrades.
      - run: sudo --preserve-env=CI env "PATH=$PATH" make ${{ matrix.target }} CHAOS=10m FUZZTIME=30s

  products:
    name: Whole products
    if: ${{ github.event_name == 'schedule' || github.ref_type == 'tag' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo env "PATH=$PATH" make products

  compatibility:
    name: make ${{ matrix.target }}
    if: ${{ github.event_name == 'schedule' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        target: [corpus, patroni, helm, stacks]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: mamba-org/setup-micromamba@v2
      # make corpus needs the source package of the installed PostgreSQL, so let scripts/setup.sh install Ubuntu's.
      - run: sudo apt-get purge -y 'postgresql-[0-9]*'
      - run: sudo env "PATH=$PATH" make ${{ matrix.target }}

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

  hosts:
    name: Hosts with systemd
    if: ${{ github.event_name == 'schedule' || github.ref_type == 'tag' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - run: sudo env "PATH=$PATH" make hosts
