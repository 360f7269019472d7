# Two commands matter: `make demo` shows the product at work, `make test` tests its core in Rust, Node and Python.
# Each finds or installs what it needs; CARGO_TARGET_DIR is honoured everywhere.

SHELL := /bin/bash
ARGS ?=
.DEFAULT_GOAL := help

.PHONY: help demo test test-all test-core test-rust test-postgres test-valkey test-pgbouncer hostile services test-brokers test-localstack test-stacks test-packages test-runtimes test-ui test-examples test-install test-other-crates test-checkov test-deploy test-aws torture soak dist localstack deploy package bench docs lint format generate audit

# Builds the programs that the packages' tests start, and runs the script that has the target's name.
define run-package-tests
@cargo build --quiet --workspace --all-features --example with_postgres --example redis_mailer --bin inboxctl --bin orders --bin payments \
	--bin charge-card --bin credit-report --bin send-notices --bin welcome-email
@scripts/with-postgres --pgbouncer --redis "$${CARGO_TARGET_DIR:-target}/debug/examples/with_postgres" scripts/dev/$@ $(ARGS)
endef

##@ Try it

demo: ## Process 1,000 payments through crashes and duplicates (ARGS=--help)
	@scripts/dev/prerequisites demo
	@[ -e "$${CARGO_TARGET_DIR:-target}/debug/examples/demo" ] || echo "The first build takes some minutes; the demo itself takes half of one."
ifeq (,$(findstring dynamodb,$(ARGS)))
	@scripts/with-postgres sh -c 'cargo build -p payments --bins --examples && exec "$$@"' sh cargo run --quiet -p payments --example demo -- $(ARGS)
else
	@scripts/tool ministack --help >/dev/null
	@cargo build -p payments -p payments-dynamodb --example demo --bin payments-dynamodb --example naive-dynamodb
	@"$${CARGO_TARGET_DIR:-target}/debug/examples/demo" $(ARGS)
endif

localstack: ## Run the examples on LocalStack, without Docker (LOCALSTACK_PORT=4566)
	@env -u DATABASE_URL scripts/with-postgres scripts/dev/localstack up

help: ## Show this list
	@awk -F ':.*## ' '/^##@ / { print gap substr($$0, 5); gap = "\n" } \
		/^[a-z-]+:.*## / { printf "  %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

##@ Develop

test: ## Test the core in Rust, Node and Python (ONLY="SUITE TEST" runs a part)
ifneq (,$(ARGS))
	@$(MAKE) --no-print-directory test-rust
else ifneq (,$(filter-out off,$(ALL_TESTS))$(RUNTIMES))
	@$(MAKE) --no-print-directory test-all
else
	@scripts/dev/prerequisites test
	@scripts/with-postgres scripts/test core "$$ONLY"
endif

test-core: test

test-all: ## Test all crates, examples and clients
	@scripts/dev/prerequisites test-all
	@scripts/with-postgres scripts/test all

format: ## Format Rust, Python, JavaScript and TypeScript
	@scripts/lint --format

lint: ## Check code, types, docs and templates (ARGS=python runs one part)
	@scripts/lint $(ARGS)

generate: ## Update the generated files
	@scripts/dev/generate

docs: ## Check the manual's links, and build it as a book
	@scripts/dev/docs

##@ Test one part (tests/README.md lists the prerequisites)

test-rust: ## Run only the Rust tests (ARGS=NAME)
	@scripts/with-postgres --pgbouncer --redis scripts/test rust $(ARGS)

test-packages: ## Run only the Node and Python tests (ARGS=FILE CLIENT=knex)
	$(run-package-tests)

test-ui: ## Test `inboxctl ui` in Chromium
	@scripts/with-postgres scripts/dev/test-ui $(ARGS)

test-localstack: ## Test the binaries and the SAM template on AWS emulators
	@scripts/with-postgres scripts/dev/localstack test $(ARGS)

test-stacks: ## Test generated projects and their tool on LocalStack (ARGS="-k python")
	@scripts/with-postgres scripts/dev/localstack stacks $(ARGS)

test-brokers: ## Test with Kafka, RabbitMQ and ActiveMQ (ARGS=kafka)
	@scripts/with-postgres scripts/dev/test-brokers $(ARGS)

test-deploy: ## Deploy to MiniStack with SAM, CDK and Terraform (ARGS="-k python")
	@cargo build --quiet --workspace --all-features --example with_postgres --bin inboxctl --bin payments --bin lambda-inbox-prune --bin lambda-inbox-operate
	@scripts/with-postgres "$${CARGO_TARGET_DIR:-target}/debug/examples/with_postgres" scripts/dev/test-deploy $(ARGS)

test-checkov: ## Scan every kind of generated project with checkov
	@python3 -B tests/template/test_checkov.py

test-examples: ## Run the commands in the examples' READMEs against the last commit (ONLY=bulk)
	@python3 -B -m unittest discover --start-directory tests/readmes

test-install: ## Test the quickstart and the install commands against the last commit
	@scripts/with-postgres python3 -B -m unittest discover --start-directory tests/install $(ARGS)

##@ Test compatibility

test-postgres: ## Run the Rust tests on another PostgreSQL (VERSION=14 to 18)
	@case "$(VERSION)" in 14 | 15 | 16 | 17 | 18) ;; *) echo "say which: make test-postgres VERSION=16 (or 14, 15, 17, 18)" >&2; exit 2 ;; esac
	@POSTGRES_VERSION=$(VERSION) scripts/with-postgres --pgbouncer --redis scripts/test rust $(ARGS)

test-valkey: ## Run the Rust tests for Redis on Valkey
	@server=$$(scripts/dev/valkey) && REDIS_SERVER=$$server scripts/with-postgres scripts/test rust --profile valkey $(ARGS)

test-pgbouncer: ## Run the pooler tests on a PgBouncer that tracks prepared statements
	@scripts/dev/with-tracking-pgbouncer scripts/with-postgres scripts/test rust --profile pgbouncer $(ARGS)

test-runtimes: ## Test the packages on the deployed Node and Python (RUNTIMES=oldest: a smoke test)
	$(run-package-tests)

test-other-crates: ## Run a generated Rust project beside crates that change its TLS and JSON features
	@pkg-config --exists openssl || { echo "This needs pkg-config and OpenSSL's headers (libssl-dev on Debian)." >&2; exit 1; }
	@cargo build --quiet --workspace --all-features --example with_postgres
	@env -u DATABASE_URL scripts/with-postgres "$${CARGO_TARGET_DIR:-target}/debug/examples/with_postgres" \
		python3 -B -m unittest discover --start-directory tests/other_crates $(ARGS)

##@ Randomized tests and benchmarks (ARGS=--help lists the options)

hostile: ## Run random misbehaving handlers (ARGS="--minutes 30")
	@scripts/with-postgres --redis scripts/dev/hostile $(ARGS)

services: ## Run a randomized test of the `join` option (ARGS="--language node")
	@scripts/with-postgres scripts/dev/services $(ARGS)

torture: ## Run the real binaries under random faults (ARGS=long: 100,000 messages)
	@scripts/with-postgres --redis true
	@scripts/dev/torture $(ARGS)

soak: ## Check that warm functions don't grow through 3,000 batches with faults (ARGS=python)
	@cargo build --quiet --workspace --all-features --example with_postgres --bin torture-consumer
	@scripts/with-postgres "$${CARGO_TARGET_DIR:-target}/debug/examples/with_postgres" scripts/dev/soak $(ARGS)

bench: ## Compare all three languages with hand-written code (about 12 minutes)
	@scripts/with-postgres cargo run --quiet --profile release-bench -p lambda-inbox-benches -- $(ARGS)

##@ Build and release

package: ## Build the zip files for `sam deploy` (ARGS="--arch arm64")
	@scripts/package $(ARGS)

dist: ## Build the release files in target/dist (ARGS=packages needs no Rust)
	@scripts/dev/dist $(ARGS)

audit: ## Check the Rust dependencies for known vulnerabilities (needs the network)
	@scripts/tool cargo-deny check advisories

##@ Use your AWS account (costs money; so far only tested on emulators)

test-aws: ## Deploy, check and delete test projects (BLOCKED_GROUP=1 also blocks a FIFO group, CLEANUP=PREFIX resumes a cleanup)
	@scripts/test-aws $(if $(filter-out 0,$(BLOCKED_GROUP)),--blocked-group) $(if $(CLEANUP),--cleanup "$(CLEANUP)")

deploy: ## Deploy the database and consumer stacks (docs/guide/deploying.md#the-full-template)
	@scripts/deploy $(ARGS)
