# On a fresh Debian or Ubuntu system, the targets need only Go and make. They call
# scripts/setup.sh to install everything else. CONTRIBUTING.md describes the test targets.

export GO ?= go
PREFIX ?= /usr/local
# Additional flags for the demo: make demo DEMO="--detach --port 9998"
DEMO   ?=
# Duration of each trial of make consistency.
CONSISTENCY ?= 30s
# Minimum duration of each chaos test in make chaos and make disks.
CHAOS ?= 1m
# Minimum duration of each layout in make soak.
SOAK ?= 5m
# Minimum duration of make explore.
EXPLORE ?= 1m
# Minimum duration of make twin.
TWIN ?= 1m
# Duration of each fuzz target in make fuzz.
FUZZTIME ?= 10s
# Directory in which make products installs its programs.
PRODUCTS_DIR ?= /usr/local/lib/pgherd-tests/products
# Directory in which make stacks installs its Python and Node.js packages.
STACKS_DIR ?= bin/stacks

# Go cannot read the commit of a checkout that belongs to another user, so scripts/version.sh does
# that. -trimpath keeps paths out of the build cache, so that all checkouts can share it.
export GOFLAGS := $(GOFLAGS) -buildvcs=false -trimpath

.PHONY: build demo test race test-full long mutants check fmt vet lint layers unit alerts churn chaos disks soak timing explore twin fuzz corpus consistency products stacks hosts patroni helm import-check install package clean setup compiler
.DEFAULT_GOAL := build
.NOTPARALLEL:

build: compiler
	@GO="$(GO)" scripts/build.sh

demo:
	@scripts/setup.sh demo
	@$(MAKE) --no-print-directory build
	bin/pgherd demo $(DEMO)

# Tests every feature against real PostgreSQL.
test: setup compiler
	GO="$(GO)" scripts/test.sh quick

# Runs the tests that have concurrency worth checking under the race detector.
race: setup compiler
	GO="$(GO)" scripts/test.sh race

# Runs everything, every night and before a release. It needs an idle host. make long has already run the
# long tests, so make explore leaves them out.
test-full: export PGHERD_TEST_VARIANTS = 1
test-full: fmt vet lint test race alerts long timing mutants
	PGHERD_TEST_QUICK=1 scripts/explore.sh $(EXPLORE)

long: setup compiler
	@scripts/setup.sh long
	GO="$(GO)" scripts/test.sh long

# Breaks each promise to users on purpose, and expects a test to notice. MUTANT is a regular expression for patch names.
mutants: setup compiler
	PGHERD_MUTANTS=1 $(GO) test -count=1 -timeout 45m -run '^TestFaultsAreCaught$$/($(MUTANT))' -v ./internal/mutants

# Runs the quick checks, which need no PostgreSQL. Use it before every commit.
check: compiler fmt vet lint layers unit

fmt:
	@unformatted=$$(gofmt -l .); if [ -n "$$unformatted" ]; then \
		echo "run gofmt -w on these files:"; echo "$$unformatted"; exit 1; fi

vet: compiler
	$(GO) vet ./...

lint:
	@scripts/setup.sh lint
	GO="$(GO)" scripts/lint.sh

layers:
	$(GO) test ./internal/layers

unit:
	$(GO) test -short ./...

# Tests dashboards/alerts.yaml with Prometheus's rule engine, on a cluster with injected failures.
# The test is a separate module because nothing else depends on that engine.
alerts:
	cd dashboards && $(GO) vet . && $(GO) test -count=1 .

# Connects and disconnects clients at random for a minute.
churn: setup compiler
	PGHERD_SEED=$${PGHERD_SEED-random} PGHERD_CHURN=60s $(GO) test -run Churn -v ./server

# Injects random faults while clients write and read: into the nodes and pgherd, in clusters of
# every shape, and into a fleet's members, nodes and network.
chaos: setup compiler
	PGHERD_SEED=$${PGHERD_SEED-random} PGHERD_CHAOS=$(CHAOS) $(GO) test -count=1 -timeout 2h -run 'Chaos$$|^TestFleetCut$$|^TestFleetStoresWAL$$' -v ./cmd/e2e

# Lets real file systems lose power, fail and fill up, under the nodes and under state_dir. It needs root, and mounts
# them in a namespace of its own.
disks: setup compiler
	@scripts/setup.sh disks
	PGHERD_TEST_DISKS=1 PGHERD_SEED=$${PGHERD_SEED-random} PGHERD_CHAOS=$(CHAOS) $$([ "$$(id -u)" != 0 ] || echo unshare --mount) \
		$(GO) test -count=1 -timeout 2h -run '^TestDisks' -v ./internal/host ./cmd/e2e

# Lets every kind of client meet every console command and restart, alone and as a fleet.
soak: setup compiler
	PGHERD_SEED=$${PGHERD_SEED-random} PGHERD_CHAOS=$(SOAK) $(GO) test -count=1 -timeout 0 -run '^TestLongSoak$$' -v ./cmd/e2e

# Checks how long writes pause when members of a fleet fail or change. It needs an idle host.
timing: setup compiler
	GO="$(GO)" scripts/test.sh timing

# Repeats the randomized tests with new seeds, in clusters of all shapes. make test uses the
# same seed in every run.
explore: setup compiler
	scripts/explore.sh $(EXPLORE)

# Compares pgherd's replies with PostgreSQL's, with new seeds.
twin: setup compiler
	PGHERD_SEED=$${PGHERD_SEED-random} PGHERD_TWIN=$(TWIN) $(GO) test -count=1 -timeout 0 -run '^TestRandomInterleavings' ./server

fuzz: compiler
	scripts/fuzz.sh $(FUZZTIME)

# Runs PostgreSQL's regression suite, from the distribution's source package. It takes minutes.
corpus: setup compiler
	scripts/corpus.sh

# Checks for stale reads in every protocol mode.
consistency: setup compiler
	PGHERD_SEED=$${PGHERD_SEED-random} PGHERD_CONSISTENCY=$(CONSISTENCY) $(GO) test -count=1 -timeout 45m -run '^TestConsistency$$' -v ./cmd/e2e

# Installs whole programs through pgherd, and uses them during a switchover and a failover, in a network of their
# own. It needs root. PRODUCT is a regular expression for their names.
products: export PGHERD_CORPUS = $(abspath bin/statements)
products: compiler
	@mkdir -p "$$PGHERD_CORPUS"
	@scripts/setup.sh products
	scripts/install-products.sh $(PRODUCTS_DIR)
	PGHERD_TEST_PRODUCTS=$(abspath $(PRODUCTS_DIR)) $(GO) test -count=1 -timeout 60m -run '^TestProducts$$/($(PRODUCT))' -v \
		-exec "unshare --net sh -c 'ip link set lo up && exec \"\$$@\"' -" ./cmd/e2e
	$(GO) test -count=1 -run '^TestCorpusIsReadPlainly$$' -v ./sqlparse

# Runs real drivers, pools and ORMs through a migration and a switchover, and prints what they cost the primary.
# STACK is a regular expression for their names.
stacks: export PGHERD_CORPUS = $(abspath bin/statements)
stacks: compiler
	@mkdir -p "$$PGHERD_CORPUS"
	@scripts/setup.sh stacks
	scripts/install-stacks.sh $(STACKS_DIR)
	PGHERD_TEST_STACKS=$(abspath $(STACKS_DIR)) $(GO) test -count=1 -timeout 60m -run '^TestStacks$$/($(STACK))' -v ./cmd/e2e
	$(GO) test -count=1 -run '^TestCorpusIsReadPlainly$$' -v ./sqlparse

# Runs the manual's commands on hosts that boot systemd, and reboots and powers off each host. It needs root.
hosts: build
	@scripts/setup.sh hosts
	cmd/e2e/hosts/tutorial_test.py
	cmd/e2e/hosts/hosts_test.py
	cmd/e2e/hosts/maintenance_test.py
	bench/three_hosts.py --rounds 1 --only holder_stops restart

# Switches over and kills a Patroni cluster under load, through two pgherd instances.
patroni: setup compiler
	scripts/setup.sh patroni
	$(GO) test -count=1 -tags patroni -timeout 60m -run TestPatroni -v ./cmd/e2e

# Checks the Helm chart against a Kubernetes API server on 127.0.0.1. It needs helm, etcd and kube-apiserver.
helm: compiler
	GO="$(GO)" scripts/helm.sh

# Imports each pgbouncer.ini in the directory INI, and compares the result with PgBouncer itself.
INI ?= cmd/internal/importer/testdata/differential
import-check: setup compiler
	$(GO) test -tags differential -count=1 -timeout 20m -run TestSameAsPgBouncer ./cmd/internal/importer -args -dir=$(abspath $(INI))

# make install does not rebuild an existing binary, because Go is often not available under sudo.
bin/pgherd:
	$(MAKE) build

install: bin/pgherd
	scripts/install.sh bin/pgherd "$(DESTDIR)" "$(PREFIX)"
	DESTDIR="$(DESTDIR)" scripts/install-extension.sh

# Builds a deb and an rpm in bin/packages for each architecture in ARCHS.
package: compiler
	GO="$(GO)" scripts/package.sh

clean:
	rm -rf bin coverage.out

setup:
	@scripts/setup.sh

# PostgreSQL's parser is written in C, and its first build is slow.
compiler:
	@scripts/setup.sh compiler
	@case "$$($(GO) list -f '{{.Stale}}' github.com/pganalyze/pg_query_go/v5/parser)" in \
		true) echo "compiling PostgreSQL's parser (first build only); this takes half a minute, or several minutes on a slow host";; esac
