# Poise: everything a person or a machine does with this repository. `make help` lists it.
SHELL := /bin/bash
.DEFAULT_GOAL := help
LAB := compose/lab/lab

.PHONY: help
help: ## This list
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## /{printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: prerequisites
prerequisites: ## Install what building needs (Debian packages; checks the Swift toolchain)
	@scripts/prerequisites

.PHONY: build
build: prerequisites ## Build the five services and the simulators, optimised
	@scripts/build

.PHONY: images
images: ## Build the device's five images and the demo's app image. Needs no Swift toolchain
	@scripts/build --images
	@compose/images

.PHONY: release
release: ## Build the installers for devices in .build-release, and with a key the signed folder to publish: [ARCH=arm64|amd64] [KEY=FILE.key]
	@$(if $(KEY),POISE_SIGNING_KEY='$(KEY)') scripts/release $(ARCH)

.PHONY: demo
# A second version of Docker needs a file system of its own, which takes over a minute to make.
demo: export LAB_ENGINE ?= 26
demo: export POISE_OPTIMIZE ?= none
demo: ## Watch four emulated devices balance themselves by moving running containers
	@scripts/build --images
	@compose/demo/demo $(if $(POISE_KEEP),--keep)

.PHONY: lint
lint: prerequisites ## Formatting, strict; ruff, mypy and shellcheck; links in the docs
	@scripts/step "Checking the formatting" swift format lint --strict --parallel --recursive Package.swift Sources Tests
	@scripts/prerequisites tests
	@scripts/step "Checking Python and shell files" scripts/lint
	@scripts/step "Checking the links in the docs" scripts/check-links

.PHONY: lint-workflows
lint-workflows: ## Check the workflows for GitHub with actionlint
	@command -v actionlint >/dev/null || { echo "actionlint is missing, and Debian has no package of it: install a release of rhysd/actionlint, or conda-forge's package" >&2; exit 1; }
	@actionlint

.PHONY: test
test: ## Lint, unit tests, and the core of the end-to-end tests
	@scripts/test

.PHONY: test-long
test-long: ## The optimised build, simulations, a household on SD cards, and one share of the other end-to-end tests: [SHARE=3]
	@$(if $(SHARE),POISE_SHARE=$(SHARE)) scripts/test --long

.PHONY: test-all
test-all: ## Every test. It takes many hours; a later run goes on with those that haven't passed
	@scripts/test --all

.PHONY: qualify
qualify: ## Test the installers of a release, and write a report into their folder (hours): [FOLDER=.build-release/publish] [ONLY=tutorial]
	@scripts/qualify $(if $(ONLY),--only '$(ONLY)') $(if $(FOLDER),'$(FOLDER)')

.PHONY: unit
unit: ## Unit tests and architecture rules: [ONLY=Tests/planner/Core]
	@scripts/test $(or $(ONLY),unit)

.PHONY: simulate
simulate: prerequisites ## Simulated networks: SUITE=elections|site|mutants|site-mutants SEEDS=1000 FROM=0 [DATA=1] [ALWAYS=1] [DEFAULTS=1] [HEADROOM=1] [CARE=true] [VERBOSE=1], or SUITE=handoffs|snapshots FAULTS=2
	@$(if $(filter elections mutants site site-mutants handoffs snapshots,$(SUITE)),,echo "SUITE=$(SUITE): there are elections, mutants, site, site-mutants, handoffs and snapshots" >&2; exit 2)
	@scripts/build --cores
	@.build/release/simulate $(SUITE) $(if $(filter handoffs snapshots,$(SUITE)),--faults $(or $(FAULTS),2),--seeds $(or $(SEEDS),1000) --from $(or $(FROM),0)) \
		$(if $(ENGINE),--engine $(ENGINE)) $(if $(MUTANT),--mutant $(MUTANT)) $(if $(LIARS),--liars $(LIARS)) $(if $(DATA),--data) $(if $(ALWAYS),--always) $(if $(DEFAULTS),--defaults) $(if $(HEADROOM),--headroom) $(if $(CARE),--care $(CARE)) $(if $(VERBOSE),--verbose)

.PHONY: fuzz
fuzz: ## Give everything that reads data from outside damaged data: SECONDS=60 [SEED=1]
	@scripts/prerequisites tests
	@scripts/build --tests
	@seed=$(or $(SEED),$$(date +%s)000000); echo "SEED=$$seed"; POISE_FUZZ_SECONDS=$(or $(SECONDS),60) POISE_FUZZ_SEED=$$seed \
		swift test --skip-build $$(scripts/build --options) --disable-xctest --filter FuzzTests

.PHONY: test-api
test-api: export POISE_OPTIMIZE ?= none
test-api: build ## Hold the API of each service against its openapi.yaml, and the HTTP server against nginx
	@scripts/test-api
	@scripts/test-http

.PHONY: transcripts
transcripts: build ## Write docs/internals/elections/*.txt and docs/internals/agreement/*.txt anew: what nodes send while they elect and agree
	@.build/release/simulate transcripts docs/internals

.PHONY: reference
reference: export POISE_OPTIMIZE ?= none
reference: build ## Write docs/reference and the help of `poise` anew, from the tables in the code
	@scripts/reference

.PHONY: end-to-end
end-to-end: ## Tests on emulated devices with real Docker engines: the core, or [ONLY=power_cut]
	@$(if $(ONLY),Tests/EndToEnd/run.py $(ONLY),scripts/test end-to-end)

.PHONY: test-programs
test-programs: images ## Move and copy real programs while their clients stay connected: [ONLY=mosquitto,sqlite] MOVES=6 [OPTIONS=--help]
	@Tests/Programs/run --moves $(or $(MOVES),6) $(OPTIONS) $(ONLY)

.PHONY: test-update
test-update: export POISE_OPTIMIZE ?= none
test-update: images ## Update a site from an earlier release while its apps run: FROM=IMAGES.tar or FROM=COMMIT
	@$(if $(FROM),,echo "FROM is missing: the earlier release's images, or its commit" >&2; exit 2)
	@Tests/EndToEnd/update.py $(FROM)

.PHONY: test-arm64
test-arm64: ## Move an app on emulated Raspberry Pis with pages of 4 KB and of 16 KB, and between versions of the kernel
	@Tests/RaspberryPi/run

.PHONY: test-machine
test-machine: ## The installer, moves and the demo on emulated machines with Debian 13 as it is delivered (hours): [ONLY=amd64|arm64|demo|kernel]
	@Tests/StockDebian/run $(ONLY)

.PHONY: chaos
chaos: export POISE_OPTIMIZE ?= none
chaos: images ## The long household: an operator works while power, cables, SD cards and services fail: STEPS=20 SEED=1
	@scripts/prerequisites tests
	@Tests/Household/run --steps $(or $(STEPS),$(MOVES),20) --seed $(or $(SEED),1) --megabytes 200 --sabotage

.PHONY: figure
figure: build ## Compute the evaluation in docs/internals/placement.md and its figures again
	@scripts/figure

.PHONY: bench
bench: bench-plan images bench-chain bench-moves bench-size ## How long a plan takes, what a chain costs, how long a move pauses an app, what the services cost
	@scripts/bench

.PHONY: bench-size
bench-size: build images ## What an idle device costs among 4 to 24 emulated devices, beside Docker Swarm, and among 30 to 1,000 simulated ones
	@scripts/bench-size
	@.build/release/simulate idle-figures

.PHONY: bench-moves
bench-moves: images ## How long an app stands still while it moves, beside CRIU alone and Podman; prints JSON
	@scripts/bench-moves
	@scripts/bench-moves --full

.PHONY: bench-commands
bench-commands: images ## How long the daily commands take beside Docker Compose, on a device and from a laptop, and the dashboard
	@scripts/bench-commands

.PHONY: bench-chain
bench-chain: images ## How soon a block is committed and what it costs; beside etcd's put; how fast chains are checked
	@scripts/prerequisites tests
	@.build/release/simulate chain-figures
	@scripts/bench-chain

.PHONY: bench-elections
bench-elections: images ## What each way to elect costs, and how soon it has a new leader; raft beside etcd's own
	@scripts/prerequisites tests
	@.build/release/simulate figures
	@scripts/bench-elections

.PHONY: bench-protection
bench-protection: images ## What standbys cost: snapshots at an interval, and synchronous replication
	@scripts/prerequisites tests
	@scripts/bench-protection
	@scripts/bench-always

.PHONY: bench-failover
bench-failover: images ## How soon an app answers after a power cut and what it loses, beside Swarm, Nomad and Patroni (needs micromamba)
	@scripts/prerequisites tests
	@scripts/bench-failover

.PHONY: bench-database
bench-database: images ## How old the copy of PostgreSQL gets under pgbench, and how much is written for it; prints JSON
	@scripts/bench-database

.PHONY: bench-strangers
bench-strangers: images ## What TLS between devices costs, and whether a flood from the network slows a site down; prints JSON
	@scripts/bench-strangers

.PHONY: bench-network
bench-network: images ## How fast an app is reached, and how long clients wait when the address moves (needs iperf3 and keepalived)
	@scripts/prerequisites tests
	@scripts/bench-network

.PHONY: bench-backups
bench-backups: images ## How long backups of 1 GB take, beside restic alone
	@scripts/prerequisites tests
	@scripts/bench-backups

.PHONY: bench-data
bench-data: images ## What moves, standbys and backups of large data cost on SD cards, beside their goals (needs 40 GB)
	@scripts/prerequisites tests
	@scripts/bench-data

.PHONY: bench-balance
bench-balance: prerequisites ## Shortages and moves of each strategy, with varying load on unequal devices: [TRACES=FOLDER] [PLOT=FILE.svg]
	@scripts/build --cores
	@.build/release/simulate balance $(if $(TRACES),--traces '$(TRACES)') $(if $(PLOT),--plot '$(PLOT)')

.PHONY: bench-plan
bench-plan: build ## How long a plan takes, for sites of 100 to 10,000 nodes
	@.build/release/plan-benchmark

# The steps of the workflows in .github/workflows: scripts/github --help lists them.
github-%:
	@scripts/github $*

.PHONY: clean
clean: ## Stop the lab and remove what was built (keeps the lab's base system)
	@$(LAB) down || true
	rm -rf .build .build-images .build-programs .build-release .build-results .build-update
	git worktree prune
