# Quorate: `make` alone explains itself.

SHELL := /bin/bash
.DEFAULT_GOAL := help

# A bare shell does not know rustup's folder.
CARGO := $(shell command -v cargo || echo $(HOME)/.cargo/bin/cargo)

# A build server keeps its output beside the home, out of the checkout.
ifeq ($(CI),true)
CARGO_TARGET_DIR ?= $(HOME)/.cache/quorate-target
endif
CARGO_TARGET_DIR ?= $(CURDIR)/target
export CARGO_TARGET_DIR

DEMO := $(CARGO_TARGET_DIR)/demo/quorate
CHECKS := fmt file-size function-size hygiene purity dependencies links clippy unit
# The program with the features that its dependencies have in the tests, so that none is compiled twice.
AS_TESTED := --workspace --bin quorate --examples
ONCE ?=
ARGS ?=
ROUNDS ?= 20
SEED ?=
ONLY ?=
SUITES ?=
FROM ?=
MINUTES ?= 120

.PHONY: help setup demo check debian13 test test-upgrade test-valkey test-kubernetes soak bundle verify bench bench-router bench-redis bench-s3 chaos compat compat-redis fuzz fix clean

help: ## Show this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup: ## Install what is missing: compiler, MariaDB and mariadb-backup
	@scripts/setup.sh

demo: setup ## Lose a primary before your eyes: lab up, kill, report (ONCE=1: tear down at the end)
	@[ -x "$(DEMO)" ] || echo "demo: first build, about five minutes on two cores; later runs take seconds"
	@$(CARGO) build --locked --profile demo --package quorate
	@"$(DEMO)" lab demo $(if $(ONCE),--once)

check: ## For whoever changes the code: format, lints and all tests that need no server; under a minute when warm
	@$(CARGO) xtask verify $(addprefix --only ,$(CHECKS))

debian13: ## The essential tests on Debian 13 and its MariaDB 11.8, in a folder that is made once; needs root
	@CARGO="$(CARGO)" scripts/debian13.sh test

test: ## Install what is missing and run the static checks and the tests, real servers included, but for those of chaos-tests/long.txt
	@scripts/setup.sh --dev
	@[ -d "$(CARGO_TARGET_DIR)/debug" ] || echo "test: first run, about an hour on two cores, half of it building"
	@$(CARGO) xtask test

test-upgrade: setup ## This version and one that stands for the next in one tier, upgraded and taken back in every order under load
	@$(CARGO) build --locked $(AS_TESTED) --features quorate/next
	@cp "$(CARGO_TARGET_DIR)/debug/quorate" "$(CARGO_TARGET_DIR)/quorate-next"
	@$(CARGO) build --locked $(AS_TESTED)
	@QUORATE_NEXT="$(CARGO_TARGET_DIR)/quorate-next" $(CARGO) test --locked --workspace --test lab -- --ignored versions
	@$(CARGO) test --locked --package quorate-planner --features next --lib tally

test-valkey: ## The Redis tests on Valkey 9.1 (ONLY=s55)
	@scripts/setup.sh --dev
	@scripts/setup.sh --valkey
	@$(CARGO) build --locked $(AS_TESTED)
	@PATH="$(HOME)/.cache/quorate-valkey/bin:$$PATH" $(CARGO) test --locked --workspace --no-fail-fast --test redis --test healing -- $(ONLY)

verify: ## The same and the long tests, without the set-up; changes nothing (ARGS="--skip-tests", "--only fmt", "--json")
	@$(CARGO) xtask verify $(ARGS)

test-kubernetes: ## Install the bundle on a real three-node Kubernetes on this machine and take machines away (SUITES="tier engines gitops" ONLY=drain KEEP=1); needs root
	@CARGO="$(CARGO)" chaos-tests/kubernetes/test.sh $(SUITES)

soak: ## Whatever is too long for CI, for some hours; the dated results go into docs/scenarios.md
	@scripts/setup.sh --dev
	@OUTAGE_S=4000 $(MAKE) --keep-going test-kubernetes test-upgrade test-valkey debian13 compat compat-redis chaos fuzz SUITES="tier engines gitops" ROUNDS=$(ROUNDS) SEED=$(or $(SEED),$$RANDOM); \
		status=$$?; $(MAKE) verify ARGS="--only long-tests" || status=$$?; $(MAKE) bench-redis ARGS="--only stalls" || status=$$?; \
		$(MAKE) bench-s3 ARGS="--only elections --only triton" || status=$$?; $(CARGO) xtask scenarios; exit $$status

bench: setup ## Measure write gaps and overheads on real servers; table, and JSON in target/bench (ARGS=...)
	@$(CARGO) build --locked --release --package quorate
	@$(CARGO) run --locked --release --package quorate-chaos --bin bench -- $(ARGS)
	@$(CARGO) bench --locked --package quorate-raft --bench failover -- --json "$(CARGO_TARGET_DIR)/bench/raft.json"
	@$(CARGO) bench --locked --package quorate-supervisor --bench scale -- --json "$(CARGO_TARGET_DIR)/bench/scale.json"

bench-router: ## Measure the router beside HAProxy and beside nothing; table, and JSON in target/bench (ARGS=...)
	@scripts/setup.sh --bench
	@$(CARGO) build --locked --release --package quorate
	@$(CARGO) run --locked --release --package quorate-chaos --bin bench-router -- $(ARGS)

bench-redis: ## Measure the Redis router beside nutcracker, Envoy and nothing, and lose its masters; table, and JSON in target/bench (ARGS=...)
	@scripts/setup.sh --bench
	@$(CARGO) build --locked --release --package quorate
	@$(CARGO) run --locked --release --package quorate-chaos --bin bench-redis -- $(ARGS)

bench-s3: ## Measure the S3 router beside HAProxy, nginx and nothing, and lose volume servers; table, and JSON in target/bench (ARGS=...)
	@scripts/setup.sh --dev
	@scripts/setup.sh --bench
	@$(CARGO) build --locked --release --package quorate
	@$(CARGO) run --locked --release --package quorate-chaos --bin bench-s3 -- $(ARGS)

chaos: setup ## Break a lab in random ways and look whether it heals and loses nothing (ROUNDS=200 SEED=7 ONLY=crash,freeze ARGS=...)
	@$(CARGO) build --locked --release --package quorate
	@$(CARGO) run --locked --release --package quorate-chaos --bin chaos -- \
		--rounds $(ROUNDS) $(if $(SEED),--seed $(SEED)) $(if $(ONLY),--only $(ONLY)) $(ARGS)

compat: ## Run a choice of MariaDB's own regression tests directly and through the router; what differs needs a reason (ONLY=select,kill FROM=select ARGS=...)
	@scripts/setup.sh --compat
	@$(CARGO) build --locked $(AS_TESTED) --bin compat
	@"$(CARGO_TARGET_DIR)/debug/compat" \
		$(if $(ONLY),--only $(ONLY)) $(if $(FROM),--from $(FROM)) $(ARGS)

compat-redis: ## Run Redis's own test suite directly and through the router; what differs needs a reason (ONLY=unit/multi,unit/scan)
	@scripts/setup.sh --compat-redis
	@$(CARGO) build --locked $(AS_TESTED) --bin compat-redis
	@"$(CARGO_TARGET_DIR)/debug/compat-redis" $(if $(ONLY),--only $(ONLY)) $(ARGS)

fuzz: ## Feed the Redis parsers generated input for two hours (MINUTES=5 SEED=7)
	@FUZZ_S=$$((60 * $(MINUTES))) PROPTEST_RNG_SEED=$(or $(SEED),$$RANDOM$$RANDOM) $(CARGO) xtask verify --only fuzz

bundle: setup ## Write everything that a site without internet access needs as one archive: program, Debian package, image, scripts, guides
	@$(CARGO) xtask bundle $(ARGS)

fix: ## Mend what a machine can: formatting, simple lints, generated pages
	@$(CARGO) fmt --all
	@$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	@$(CARGO) fmt --all
	@$(CARGO) run --quiet --package quorate -- gen docs/reference
	@$(CARGO) run --quiet --package quorate -- manifests manifests/overlays/three-node >/dev/null
	@$(CARGO) xtask scenarios

clean: ## Remove build output
	@$(CARGO) clean
