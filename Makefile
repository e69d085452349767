# `make help` lists the targets. Build output and tools are kept outside the checkout, in $(MUSTER_CACHE).

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.NOTPARALLEL:

export MUSTER_CACHE ?= $(HOME)/.cache/muster
export CARGO_TARGET_DIR ?= $(MUSTER_CACHE)/target
export MUSTER_TOOLS ?= $(MUSTER_CACHE)/tools
export PATH := $(MUSTER_TOOLS)/bin:$(HOME)/.cargo/bin:$(PATH)
export MUSTER_COLLECTOR := $(CARGO_TARGET_DIR)/otelcol-muster

PREFIX ?= $(if $(filter 0,$(shell id -u)),/usr/local,$(HOME)/.local)
# The releases whose stored data must open. The last one's API keeps working, and a rolling upgrade starts from it.
RELEASED := 66291bb 4d866a5 5798b93 4b617ce7 fadbeff9 a340e228 fe1f2a65
# The server of every suite but `make test`.
TEST_SERVER = $(or $(MUSTER_BIN),$(CARGO_TARGET_DIR)/testing/muster)

.PHONY: help setup build test-server release release-lite run install install-client dist image collector docs test test-system test-sim test-full test-dist smoke interop truth applications mutants polling newest-collector relay upgrade console console-unit console-e2e console-smoke console-collectors examples processor kubernetes lint advisories simulate coverage fuzz bench

help: ## list the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{ printf "  make %-17s %s\n", $$1, $$2 }'

setup: ## install the build dependencies, or name what is missing
	@scripts/setup build

# Set CARGO_INCREMENTAL=1 if you build again after each edit.
build: setup ## build muster and muster-loadtest quickly, without optimisation or jemalloc
	@scripts/build dev

test-server: setup ## build both for the longer suites, unless MUSTER_BIN names a server
	@$(if $(MUSTER_BIN),true,scripts/build testing)

release-lite: setup ## build both with optimisation
	@scripts/cargo build --profile release-lite -p muster -p muster-loadtest $(if $(CI),--timings)

release: setup ## build both and muster-updater, with link-time optimisation as well
	@scripts/cargo build --release -p muster -p muster-loadtest -p muster-updater

run: build ## run `muster demo`: a server, 50 simulated agents and their rollouts; DEMO_EXIT=1 ends it afterwards
	@"$(CARGO_TARGET_DIR)/debug/muster" demo $(if $(DEMO_EXIT),--exit) $(if $(DEMO_AGENTS),--agents $(DEMO_AGENTS))

install: release-lite ## install binaries, completions and man pages in PREFIX (~/.local, or /usr/local for root)
	@scripts/install "$(CARGO_TARGET_DIR)/release-lite" "$(DESTDIR)$(PREFIX:~/%=$(HOME)/%)"
	@echo "Installed muster and muster-loadtest in $(DESTDIR)$(PREFIX)/bin; make sure that it is in your PATH."

install-client: ## install only the operator commands; needs no RocksDB, C++ compiler or Node.js
	@cargo build --locked --profile release-lite -p muster --no-default-features
	@install -D "$(CARGO_TARGET_DIR)/release-lite/muster" "$(DESTDIR)$(PREFIX:~/%=$(HOME)/%)/bin/muster"

dist: ## build a whole release in dist/; REGISTRY names where its images will be
	@scripts/setup dist
	@scripts/dist

image: release ## build the container image as IMAGE (muster:VERSION), with the collector OTELCOL if given
	@scripts/setup image
	@muster="$(CARGO_TARGET_DIR)/release/muster"; \
		deploy/images/build muster "$(or $(IMAGE),muster:$$("$$muster" --version | cut -d ' ' -f 2))" "$$muster" $(if $(OTELCOL),"$(OTELCOL)")

collector: ## build otelcol-muster, a collector with Muster's processor; with IMAGE=tag, also an image with a Supervisor
	@scripts/setup interop
	@scripts/collector deploy/images/otelcol.yaml "$(MUSTER_COLLECTOR)"
	@echo "Built $(MUSTER_COLLECTOR)"
ifdef IMAGE
	@scripts/setup image
	@scripts/supervisor "$(CARGO_TARGET_DIR)/opampsupervisor"
	@deploy/images/build collector "$(IMAGE)" "$(CARGO_TARGET_DIR)/opampsupervisor" "$(MUSTER_COLLECTOR)"
endif

docs: test-server ## regenerate the CLI and RPC references
	@"$(TEST_SERVER)" manual >docs/reference/cli.md
	@scripts/api-reference

test: setup ## run the unit tests and take the binary through its main job, on the build of `make run`; TESTS=name selects some
	@scripts/test default $(TESTS)

test-system: test-server ## test servers and clusters as real processes, with faults
	@scripts/test system $(TESTS)

test-sim: setup ## run the scenarios, and each simulation on its first seeds
	@scripts/test sim $(TESTS)

test-full: test-server ## run the slow tests, and the faults of a cluster on the default timers
	@scripts/test full $(TESTS)

test-dist: dist test-server ## install the release's files and use them, and try `cargo install`; needs root
	@scripts/setup test-dist
	@scripts/test-dist

smoke: test-server ## take real Supervisors and collectors through the main paths
	@scripts/setup interop
	@scripts/test smoke $(TESTS)

interop: test-server ## test with the real Supervisor, collector, Prometheus and Python client; check linearizability
	@scripts/setup interop
	@cd tests/linearizable && CGO_ENABLED=0 GOWORK=off GOFLAGS=-buildvcs=false go test ./...
	@scripts/test interop $(TESTS)

truth: test-server collector ## compare the records that reach a backend during rollouts with what Muster says; TESTS=name selects some
	@scripts/setup truth
	@scripts/test truth $(TESTS)

applications: ## send what instrumented Flask and Express applications emit through each shipped overlay
	@scripts/setup applications
	@scripts/applications

mutants: test-server ## roll generated edits out to real collectors and score the gates; SEEDS=1..30, INTERVAL=5, other OPTIONS
	@scripts/setup mutants
	@MUSTER_BIN="$(TEST_SERVER)" scripts/mutants $(if $(SEEDS),--seeds $(SEEDS)) $(if $(INTERVAL),--interval $(INTERVAL)) $(OPTIONS)

polling: test-server ## repeat the Supervisor tests over HTTP polling
	@scripts/setup interop
	@scripts/test polling $(TESTS)

# One test needs a collector that is older than its candidate, and the simulated agents imitate the pinned one.
newest-collector: test-server ## repeat the tests of `make interop` on the newest collector and Supervisor that are pinned
	@scripts/setup interop
	@dir=$$(tests/interop/build --newest-collector); MUSTER_INTEROP_DIR=$$dir \
		scripts/test interop --filterset 'not test(readiness::a_component_that_the_newer_build) & not test(simulator::a_simulated_restart) & not test(cluster::linearizable)' $(TESTS)

relay: test-server ## repeat five Supervisor tests with muster-updater above each Supervisor
	@scripts/setup interop
	@MUSTER_TEST_RELAY=1 scripts/test relay $(TESTS)

upgrade: test-server ## build the previous release, or OLD=commit, and upgrade its cluster
	@scripts/upgrade $(or $(OLD),$(lastword $(RELEASED)))

console: console-unit console-e2e ## run both of the next two

console-unit: ## lint, type-check and unit-test the web console
	@scripts/setup console
	@scripts/console lint typecheck test

console-e2e: test-server ## test the web console in Chromium
	@scripts/setup console
	@MUSTER_BIN="$(TEST_SERVER)" scripts/console e2e

console-smoke: test-server ## only its tests of a rollout and of untrusted text
	@scripts/setup console
	@MUSTER_BIN="$(TEST_SERVER)" scripts/console smoke

console-collectors: test-server ## test the console's pipeline and chart against real collectors and their backend
	@scripts/setup console
	@scripts/setup interop
	@dir=$${MUSTER_INTEROP_DIR:-$$(tests/interop/build)}; MUSTER_INTEROP_DIR=$$dir MUSTER_BIN="$(TEST_SERVER)" scripts/console collectors

examples: test-server ## run the API examples and check the manifest schema
	@scripts/setup interop
	@scripts/lint-examples
	@MUSTER_BIN="$(TEST_SERVER)" scripts/examples

processor: ## lint and test the collector processor
	@scripts/setup interop
	@scripts/tool golangci-lint
	@cd processor && export CGO_ENABLED=0 GOWORK=off GOFLAGS='-buildvcs=false -trimpath' && golangci-lint run && go test ./...

kubernetes: test-server collector ## test the images, the Compose file and the Helm charts on real nodes; needs root
	@scripts/setup kubernetes
	@MUSTER_BIN="$(TEST_SERVER)" scripts/kubernetes $(TESTS)

lint: setup ## check formatting, clippy, shell scripts, licences and API compatibility
	@scripts/lint $(RELEASED)

advisories: setup ## check the dependencies against RustSec's current advisories
	@scripts/tool cargo-deny
	@cargo deny check --hide-inclusion-graph advisories

simulate: setup ## run each simulation on WORLDS=300 seeds, starting at FROM=0, and test the checkers
	@MUSTER_SIM_WORLDS=$(or $(WORLDS),300) MUSTER_SIM_FROM=$(or $(FROM),0) scripts/test simulate

coverage: ## measure the line coverage of the domain crates; fails below LEAST=95 percent
	@scripts/setup coverage
	@scripts/coverage

fuzz: ## fuzz the parsers of untrusted input, SECONDS=20 each
	@scripts/setup fuzz
	@scripts/fuzz "$(or $(SECONDS),20)"
	@scripts/setup interop
	@CGO_ENABLED=0 GOWORK=off go test -C processor -buildvcs=false ./internal/scan -run '^$$' -fuzz Mask -fuzzminimizetime 1s -fuzztime "$(or $(SECONDS),20)s"

bench: setup ## run the headline benchmarks, or STEPS=names, with the profile of `make dist`
	@scripts/setup bench
	@scripts/bench $(STEPS)
