# Quorate: `make` alone explains itself.

SHELL := /bin/bash
.DEFAULT_GOAL := help

# A bare shell does not know rustup's folder.
CARGO := $(shell command -v cargo || echo $(HOME)/.cargo/bin/cargo)

# Where scripts/setup.sh puts the tools that Debian lacks.
export PATH := $(HOME)/.cache/quorate-tools/bin:$(PATH):$(HOME)/.local/bin:/usr/sbin

# A build server keeps its output beside the home, out of the checkout.
ifeq ($(CI),true)
CARGO_TARGET_DIR ?= $(HOME)/.cache/quorate-target
endif
CARGO_TARGET_DIR ?= $(CURDIR)/target
export CARGO_TARGET_DIR

DEMO := $(CARGO_TARGET_DIR)/debug/quorate
DEMO_MODELS := $(CARGO_TARGET_DIR)/demo/models
# The program with the features that its dependencies have in the tests, so that none is compiled twice.
AS_TESTED := --workspace --bin quorate --examples
ONCE ?=
# Not taken from the environment, where this name is common.
MODEL :=
ARGS ?=
ROUNDS ?= 20
SEED ?=
ONLY ?=
FAULTS ?=
SUITES ?=
FROM ?=
SAMPLE ?=
MINUTES ?= 120
TEST ?=
FRESH ?=
# The release that `make test-upgrade` starts from; 419b4bb8 is the oldest that a tier can be rolled back to.
RELEASE ?= 5cbeefc5
# Only 419b4bb8 needs a new log format, and it has no backups, adoptions or models.
# Neither it nor a4689aa4 has restore journals, reverts or grouped rollouts.
RELEASE_TESTS = releases::upgrade_and_rollback $(if $(filter 419b4bb8,$(RELEASE)),releases::storage_policies,_of_a_release_) \
	$(if $(filter 419b4bb8 a4689aa4,$(RELEASE)),,_of_0_3_or_later_)
SELECT = $(if $(ONLY),--only $(ONLY)) $(if $(TEST),--test $(TEST)) $(if $(SEED),--seed $(SEED)) $(if $(FRESH),--fresh) $(ARGS)
CHAOS = $(CARGO) run --locked --release --package quorate-chaos --bin chaos -- --rounds $(ROUNDS) $(if $(SEED),--seed $(SEED))
# FAULTS selects the rounds on hosts, and ONLY or ARGS those on a lab. Without them, both run.
ON_HOSTS = $(or $(FAULTS),$(if $(ONLY)$(ARGS),,all))
IGNORED_LAB_TESTS = QUORATE_LAB_RAFT_PROFILE=tolerant $(CARGO) test --locked --workspace --no-fail-fast --test lab --test backup --test platform -- --ignored

.PHONY: help setup demo demo-platform check debian13 test test-upgrade test-redis72 test-valkey test-seaweedfs test-kubernetes soak audit bundle verify bench bench-router bench-redis bench-s3 bench-inference bench-backup bench-sizes chaos compat compat-redis fuzz fix clean

help: ## Show this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup: ## Install what is missing: compiler, MariaDB, Redis and SeaweedFS
	@scripts/setup.sh

demo: setup ## Start all three engines, lose a whole host under load, and show each write gap and the lost writes (ONCE=1 ARGS=--verbose)
	@[ -x "$(DEMO)" ] || echo "demo: first build, about 20 minutes on two cores; later runs take seconds"
	@$(CARGO) build --locked $(AS_TESTED)
	@"$(DEMO)" lab demo $(if $(ONCE),--once) $(ARGS)

demo-platform: ## Push and roll out a pretrained model on two Tritons, then kill a MariaDB primary and a Triton, under inference load (MODEL=folder ONCE=1 ARGS=--verbose)
	@scripts/setup.sh --triton
	@scripts/install-triton.sh --onnx
	@"$(HOME)/.cache/quorate-triton/bin/python" -B scripts/demo-model/prepare.py "$(DEMO_MODELS)" $(if $(MODEL),"$$MODEL")
	@[ -x "$(DEMO)" ] || echo "demo: first build, about 20 minutes on two cores; later runs take seconds"
	@$(CARGO) build --locked $(AS_TESTED)
	@"$(DEMO)" lab demo --model "$(DEMO_MODELS)/first" --model "$(DEMO_MODELS)/second" \
		--broken-model "$(DEMO_MODELS)/broken" $(if $(ONCE),--once) $(ARGS)

check: ## Format, lints and every test that needs no server (ONLY=clippy TEST=name)
	@scripts/setup.sh --dev
	@$(CARGO) xtask check $(SELECT)

debian13: ## The essential tests on Debian 13 and its MariaDB 11.8, in a folder that is made once; needs root
	@CARGO="$(CARGO)" scripts/debian13.sh test

test: ## The same, the simulation, and chaos for each engine on real servers (ONLY=redis TEST=name)
	@scripts/setup.sh --dev
	@[ -d "$(CARGO_TARGET_DIR)/debug" ] || echo "test: first run, up to 50 minutes on two cores, most of it building"
	@$(CARGO) xtask test $(SELECT)

test-upgrade: ## Upgrade all three engines from the last release under load, and roll back; then the same with a simulated next version
	@scripts/setup.sh --dev
	@$(CARGO) build --locked $(AS_TESTED)
	@set -e; release=$$(CARGO="$(CARGO)" scripts/build-release.sh $(RELEASE)); \
		QUORATE_RELEASE="$$release" $(IGNORED_LAB_TESTS) $(RELEASE_TESTS)
	@$(CARGO) build --locked $(AS_TESTED) --features quorate/next
	@cp "$(CARGO_TARGET_DIR)/debug/quorate" "$(CARGO_TARGET_DIR)/quorate-next"
	@$(CARGO) build --locked $(AS_TESTED)
	@QUORATE_NEXT="$(CARGO_TARGET_DIR)/quorate-next" $(IGNORED_LAB_TESTS) versions::

test-redis72: ## The Redis tests on Redis 7.2, which new Kubernetes sites get (ONLY=frozen)
test-valkey: ## The Redis tests on Valkey 9.1 (ONLY=frozen)
test-redis72 test-valkey: test-%:
	@scripts/setup.sh --dev
	@scripts/setup.sh --$*
	@$(CARGO) build --locked $(AS_TESTED)
	@PATH="$(HOME)/.cache/quorate-$(patsubst %72,%,$*)/bin:$$PATH" $(CARGO) test --locked --workspace --no-fail-fast --test redis --test healing -- $(ONLY)

# As in 4.18, the tests delete buckets with their objects, and expect an emptied prefix to go within a minute.
test-seaweedfs: export ALLOWDELETEBUCKETNOTEMPTY = true
test-seaweedfs: export WEED_FILER_OPTIONS_S3_EMPTY_FOLDER_CLEANUP_DELAY = 5s
test-seaweedfs: ## The S3 and volume tests on SeaweedFS 4.53, and the upgrade to it under load (ONLY=upgrade)
	@scripts/setup.sh --dev
	@$(CARGO) build --locked $(AS_TESTED)
	@set -e; old=$$(command -v weed); current=$$(scripts/build-weed.sh); \
		QUORATE_OLD_WEED="$$old" QUORATE_LAB_RAFT_PROFILE=tolerant PATH="$$current:$$PATH" \
		$(CARGO) test --locked --workspace --no-fail-fast --test s3 --test volumes -- $(ONLY)

verify: ## Everything, optimised, with fresh seeds; skips what passed on this tree (ONLY=redis TEST=name SEED=7 FRESH=1)
	@scripts/setup.sh --dev
	@$(CARGO) xtask verify $(SELECT)

test-kubernetes: ## Install the bundle on a real three-node Kubernetes on this machine and take machines away (SUITES="tier engines gitops adopt restore platform migration chores secrets scheduling" ONLY=drain KEEP=1); needs root
	@CARGO="$(CARGO)" chaos-tests/kubernetes/test.sh $(SUITES)

soak: ## `make verify` and the runs that take hours: other server versions, compatibility suites, random faults, fuzzing
	@OUTAGE_S=4000 $(MAKE) --keep-going verify test-redis72 test-valkey test-seaweedfs debian13 compat compat-redis chaos fuzz ROUNDS=$(ROUNDS) SEED=$(or $(SEED),$$RANDOM); \
		status=$$?; $(MAKE) bench-redis ARGS="--only stalls" || status=$$?; \
		$(MAKE) bench-s3 ARGS="--only elections --only triton" || status=$$?; exit $$status

bench: setup ## Measure write gaps and overheads on real servers; table, and JSON in target/bench (ARGS=...)
	@$(CARGO) build --locked --release --package quorate
	@$(CARGO) run --locked --release --package quorate-chaos --features bench --bin bench -- $(ARGS)
	@$(CARGO) bench --locked --package quorate-raft --bench failover -- --json "$(CARGO_TARGET_DIR)/bench/raft.json"
	@$(CARGO) bench --locked --package quorate-supervisor --bench scale -- --json "$(CARGO_TARGET_DIR)/bench/scale.json"

bench-backup: ## Compare backup and restore with a mariadb-backup and zstd pipeline; table, and JSON in target/bench (MIB=1024)
	@scripts/setup.sh --dev
	@$(CARGO) build --locked --release --package quorate
	@$(CARGO) run --locked --release --package quorate-chaos --bin chaos -- --bench-backup $(or $(MIB),1024) $(ARGS)

bench-router: ## Measure the router beside HAProxy and beside nothing; table, and JSON in target/bench (ARGS=...)
	@scripts/setup.sh --bench
	@$(CARGO) build --locked --release --package quorate
	@$(CARGO) run --locked --release --package quorate-chaos --features bench --bin bench-router -- $(ARGS)

bench-redis: ## Measure the Redis router beside nutcracker, Envoy and nothing, and lose its masters; table, and JSON in target/bench (ARGS=...)
	@scripts/setup.sh --bench
	@$(CARGO) build --locked --release --package quorate
	@$(CARGO) run --locked --release --package quorate-chaos --features bench --bin bench-redis -- $(ARGS)

bench-s3: ## Measure the S3 router beside HAProxy, nginx and nothing, and lose volume servers; table, and JSON in target/bench (ARGS=...)
	@scripts/setup.sh --dev
	@scripts/setup.sh --bench
	@$(CARGO) build --locked --release --package quorate
	@$(CARGO) run --locked --release --package quorate-chaos --features bench --bin bench-s3 -- $(ARGS)

bench-inference: ## Measure the inference route beside Envoy, and lose a Triton; JSON in target/bench (ONLY=overhead, failover or memory)
	@scripts/setup.sh --triton
	@scripts/setup.sh --bench
	@$(CARGO) build --locked --release --package quorate
	@QUORATE="$(CARGO_TARGET_DIR)/release/quorate" "$(HOME)/.cache/quorate-triton/bin/python" -B chaos-tests/inference/bench.py "$(CARGO_TARGET_DIR)/bench/inference.json"

bench-sizes: ## Time rebuild, backup, restore, resync, repair and push at two sizes, and check memory; table, and JSON in target/bench (ONLY="redis repair" ARGS="--scale 0.1")
	@scripts/setup.sh --dev
	@$(CARGO) build --locked --release --package quorate
	@python3 -B chaos-tests/sizes/bench.py --binary "$(CARGO_TARGET_DIR)/release/quorate" \
		--json "$(CARGO_TARGET_DIR)/bench/sizes.json" $(if $(ONLY),--only $(ONLY)) $(ARGS)

chaos: setup ## Inject random faults into a lab, then grey faults into a site on hosts, which needs root (ROUNDS=200 SEED=7 FAULTS=hung-disk ONLY=crash,freeze ARGS=--power-cuts)
	@$(if $(ON_HOSTS)$(findstring --power-cuts,$(ARGS)),scripts/setup.sh --dev)
	@$(CARGO) build --locked --release --package quorate
	@$(if $(FAULTS),,$(CHAOS) $(if $(ONLY),--only $(ONLY)) $(ARGS))
	@$(if $(ON_HOSTS),$(CHAOS) --hosts $(if $(filter-out all,$(FAULTS)),--faults $(FAULTS)) $(ARGS))

compat: ## Run a choice of MariaDB's own regression tests directly and through the router; what differs needs a reason (ONLY=select,vcol.delayed FROM=select SAMPLE=400 SEED=7)
	@scripts/setup.sh --compat
	@$(CARGO) build --locked $(AS_TESTED) --features quorate-chaos/compat --bin compat
	@"$(CARGO_TARGET_DIR)/debug/compat" \
		$(if $(ONLY),--only $(ONLY)) $(if $(FROM),--from $(FROM)) $(if $(SAMPLE),--sample $(SAMPLE)) $(if $(SEED),--seed $(SEED)) $(ARGS)

compat-redis: ## Run Redis's own test suite directly and through the router; what differs needs a reason (ONLY=unit/multi,unit/scan)
	@scripts/setup.sh --compat-redis
	@$(CARGO) build --locked $(AS_TESTED) --features quorate-chaos/compat --bin compat-redis
	@"$(CARGO_TARGET_DIR)/debug/compat-redis" $(if $(ONLY),--only $(ONLY)) $(ARGS)

fuzz: ## Feed the Redis parsers generated input for two hours (MINUTES=5 SEED=7)
	@FUZZ_S=$$((60 * $(MINUTES))) $(CARGO) xtask verify --only fuzz --fresh $(if $(SEED),--seed $(SEED))

audit: ## Check the locked crates against RustSec's advisories; needs internet access (ARGS=--disable-fetch uses the last download)
	@scripts/install-tools.sh --audit
	@$(CARGO) deny --locked check $(ARGS) advisories

bundle: ## Write everything that a site without internet access needs as one archive: program, Debian package, image, scripts, guides
	@scripts/setup.sh --bundle
	@$(CARGO) xtask bundle $(ARGS)

fix: ## Fix formatting and simple lints, and regenerate the reference pages and the example overlay
	@$(CARGO) fmt --all
	@$(CARGO) clippy --workspace --all-targets --features quorate-chaos/bench,quorate-chaos/compat --fix --allow-dirty --allow-staged
	@$(CARGO) fmt --all
	@$(CARGO) build --locked $(AS_TESTED)
	@"$(CARGO_TARGET_DIR)/debug/quorate" gen docs/reference
	@"$(CARGO_TARGET_DIR)/debug/quorate" manifests manifests/overlays/ai-platform >/dev/null
	@"$(CARGO_TARGET_DIR)/debug/quorate" manifests manifests/overlays/three-node >/dev/null

clean: ## Remove build output
	@$(CARGO) clean
