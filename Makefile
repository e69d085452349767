# `make help` lists the targets. Build output and tools are kept outside the checkout, in $(MUSTER_CACHE).

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.NOTPARALLEL:

export MUSTER_CACHE ?= $(HOME)/.cache/muster
export CARGO_TARGET_DIR ?= $(MUSTER_CACHE)/target
export MUSTER_TOOLS ?= $(MUSTER_CACHE)/tools
export PATH := $(MUSTER_TOOLS)/bin:$(HOME)/.cargo/bin:$(PATH)

PREFIX ?= $(if $(filter 0,$(shell id -u)),/usr/local,$(HOME)/.local)
# The release whose API and stored data must keep working.
RELEASED := 66291bb

.PHONY: help setup build release run install dist image docs test test-full test-dist interop polling upgrade console examples kubernetes lint simulate coverage fuzz bench

help: ## list the targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{ printf "  make %-10s %s\n", $$1, $$2 }'

setup: ## install the build dependencies, or name what is missing
	@scripts/setup build

# system-tests is included so that dependencies get the features that the tests need, and are compiled once.
build: setup ## build muster and muster-loadtest for development
	@scripts/cargo build -p muster -p muster-loadtest -p system-tests

release: setup ## build both with the release profile
	@scripts/cargo build --release -p muster -p muster-loadtest

run: build ## run `muster demo`: a server, 50 simulated agents and three rollouts; DEMO_EXIT=1 ends it afterwards
	@"$(CARGO_TARGET_DIR)/debug/muster" demo $(if $(DEMO_EXIT),--exit) $(if $(DEMO_AGENTS),--agents $(DEMO_AGENTS))

install: release ## install binaries, completions and man pages in PREFIX (~/.local, or /usr/local for root)
	@scripts/install "$(CARGO_TARGET_DIR)/release" "$(DESTDIR)$(PREFIX:~/%=$(HOME)/%)"
	@echo "Installed muster and muster-loadtest in $(DESTDIR)$(PREFIX)/bin; make sure that it is in your PATH."

dist: release ## write a tarball, a .deb and their checksums to dist/
	@scripts/setup dist
	@scripts/dist "$(CARGO_TARGET_DIR)/release"

image: release ## build the container image as IMAGE (muster:VERSION) with docker, podman or buildah
	@scripts/setup image
	@muster="$(CARGO_TARGET_DIR)/release/muster"; \
		deploy/images/build muster "$(or $(IMAGE),muster:$$("$$muster" --version | cut -d ' ' -f 2))" "$$muster"

docs: build ## regenerate the CLI and RPC references
	@"$(CARGO_TARGET_DIR)/debug/muster" manual >docs/reference/cli.md
	@scripts/api-reference

test: build ## run unit, simulation and system tests; TESTS=name selects some
	@scripts/test default $(TESTS)

test-full: build ## run the system tests on default timers, including the slow ones
	@scripts/test full $(TESTS)

test-dist: dist ## run the quickstart with the binaries of the .deb and of `cargo install`
	@scripts/setup interop
	@scripts/test-dist

interop: build ## test with the real Supervisor, collector, Prometheus and Python client; check linearizability
	@scripts/setup interop
	@cd tests/linearizable && CGO_ENABLED=0 GOWORK=off GOFLAGS=-buildvcs=false go test ./...
	@scripts/test interop $(TESTS)

polling: build ## repeat the Supervisor tests over HTTP polling
	@scripts/setup interop
	@scripts/test polling $(TESTS)

upgrade: build ## upgrade a cluster and a data directory of the released commit, or of OLD=commit
	@scripts/upgrade $(or $(OLD),$(RELEASED))

console: build ## lint, type-check and test the web console, in Chromium too
	@scripts/setup console
	@scripts/console

examples: build ## run the API examples and check the manifest schema
	@scripts/setup interop
	@scripts/lint-examples
	@MUSTER_BIN="$(CARGO_TARGET_DIR)/debug/muster" scripts/examples

kubernetes: build ## test the images, the Compose file and the Helm charts; needs root
	@scripts/setup kubernetes
	@MUSTER_BIN="$(CARGO_TARGET_DIR)/debug/muster" scripts/kubernetes $(TESTS)

lint: setup ## check formatting, clippy, shell scripts, licences and API compatibility
	@scripts/lint $(RELEASED)

simulate: setup ## run each simulation on WORLDS=300 seeds, starting at FROM=0
	@MUSTER_SIM_WORLDS=$(or $(WORLDS),300) MUSTER_SIM_FROM=$(or $(FROM),0) scripts/test simulate

coverage: ## measure the line coverage of the fleet crate; fails below LEAST=95 percent
	@scripts/setup coverage
	@scripts/coverage

fuzz: ## fuzz the parsers of untrusted input, SECONDS=20 each
	@scripts/setup fuzz
	@scripts/fuzz "$(or $(SECONDS),20)"

bench: setup ## run the benchmarks with the release profile; writes bench-results.json
	@scripts/setup bench
	@scripts/bench
