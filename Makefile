# Two commands matter: `make demo` shows the product at work, `make test` tests it in Rust, Node and Python.
# Each finds or installs what it needs; CARGO_TARGET_DIR is honoured everywhere.

SHELL := /bin/bash
ARGS ?=
.DEFAULT_GOAL := help

.PHONY: help demo test test-core test-rust test-postgres test-valkey test-pgbouncer hostile services test-brokers test-localstack test-packages test-last-release test-runtimes test-ui test-install test-deploy test-aws torture dist localstack deploy package bench docs lint format generate audit

# Builds the programs that the packages' tests start, and runs the script that has the target's name.
define run-package-tests
@cargo build --quiet --workspace --all-features --example with_postgres --example redis_mailer --bin inboxctl --bin orders --bin payments
@scripts/with-postgres --pgbouncer --redis "$${CARGO_TARGET_DIR:-target}/debug/examples/with_postgres" scripts/dev/$@ $(ARGS)
endef

demo: ## A thousand payments through crashes and duplicates, each processed once (ARGS=--no-inbox shows it without; ARGS="--source kafka"; ARGS="--store dynamodb")
	@[ -e "$${CARGO_TARGET_DIR:-target}/debug/examples/demo" ] || echo "The first build takes some minutes; the demo itself takes half of one."
ifeq (,$(findstring dynamodb,$(ARGS)))
	@cargo build -p payments --bins --examples
	@scripts/with-postgres cargo run --quiet -p payments --example demo -- $(ARGS)
else
	@cargo build -p payments -p payments-dynamodb --example demo --bin payments-dynamodb --example naive-dynamodb
	@"$${CARGO_TARGET_DIR:-target}/debug/examples/demo" $(ARGS)
endif

test: ## Rust, Node and Python, on a real Postgres and real processes; it names what it leaves out (ALL_TESTS=on: with all clients and generated cases; ARGS=word: the Rust tests with that word)
	@scripts/with-postgres --pgbouncer --redis scripts/test $(ARGS)

test-core: ## The core path in all three languages: SQS, Postgres, the partial batch response and the prune (about a minute after the build)
	@scripts/with-postgres scripts/test --core

test-rust: ## Only the tests of Rust
	@scripts/with-postgres --pgbouncer --redis scripts/test --rust $(ARGS)

test-postgres: ## The tests of Rust on PostgreSQL VERSION=14 to 18, whatever is installed (needs npm)
	@case "$(VERSION)" in 14 | 15 | 16 | 17 | 18) ;; *) echo "say which: make test-postgres VERSION=16 (or 14, 15, 17, 18)" >&2; exit 2 ;; esac
	@POSTGRES_VERSION=$(VERSION) scripts/with-postgres --pgbouncer --redis scripts/test --rust $(ARGS)

test-valkey: ## The tests of the inbox on Redis, on Valkey (needs cargo-nextest, and valkey-server or micromamba)
	@server=$$(scripts/dev/valkey) && REDIS_SERVER=$$server scripts/with-postgres scripts/test --rust --profile valkey $(ARGS)

test-pgbouncer: ## The tests of poolers, on a PgBouncer that can track prepared statements (needs cargo-nextest, and PgBouncer 1.21 or root on Debian)
	@scripts/dev/with-tracking-pgbouncer scripts/with-postgres scripts/test --rust --profile pgbouncer $(ARGS)

hostile: ## Random handlers that try to break the promise (ARGS="--minutes 30"; ARGS=--help tells more)
	@scripts/with-postgres --redis scripts/dev/hostile $(ARGS)

services: ## Random service code must store the same rows alone and joined (needs npm; ARGS="--language node"; ARGS=--help tells more)
	@scripts/with-postgres scripts/dev/services $(ARGS)

torture: ## The real programs under random faults (Linux; ARGS=long has 100,000 messages; ARGS=--help tells more)
	@scripts/with-postgres --redis true
	@scripts/dev/torture $(ARGS)

test-brokers: ## The real binary behind Kafka, RabbitMQ and ActiveMQ (Debian or Ubuntu; ARGS=kafka runs anywhere)
	@scripts/with-postgres scripts/dev/test-brokers $(ARGS)

test-localstack: ## The real binaries on LocalStack: queues, mappings, the template (no Docker, no account)
	@scripts/with-postgres scripts/dev/localstack test $(ARGS)

test-packages: ## Only the packages for Node and Python, with more kills (needs npm; ARGS=bulk CLIENT=knex runs one file with one client)
	$(run-package-tests)

test-last-release: ## The last release's package tests, unchanged, against the current code (needs npm; ARGS=bulk runs one file)
	$(run-package-tests)

test-runtimes: ## The packages' main tests on the Node and Python that generated projects deploy (needs micromamba)
	$(run-package-tests)

test-ui: ## `inboxctl ui` in Chromium, in front of a real consumer (needs npm)
	@scripts/with-postgres scripts/dev/test-ui $(ARGS)

test-install: ## The quickstart and each install line, outside of the checkout, from a bare clone of the last commit (needs npm)
	@scripts/with-postgres python3 -B -m unittest discover --start-directory tests/install $(ARGS)

test-deploy: ## New projects from `init`, deployed to MiniStack with SAM, CDK and Terraform (needs npm and micromamba; ARGS="-k python")
	@cargo build --quiet --workspace --all-features --example with_postgres --bin inboxctl --bin payments --bin lambda-inbox-prune --bin lambda-inbox-operate
	@scripts/with-postgres "$${CARGO_TARGET_DIR:-target}/debug/examples/with_postgres" scripts/dev/test-deploy $(ARGS)

test-aws: ## Generated projects in your AWS account: deploys, checks and deletes them, and asks before it spends (CLEANUP=PREFIX resumes a cleanup)
	@scripts/test-aws $(if $(CLEANUP),--cleanup "$(CLEANUP)")

dist: ## All that a user installs, with checksums, in target/dist (needs npm; ARGS=packages needs no Rust; ARGS=--help tells more)
	@scripts/dev/dist $(ARGS)

localstack: ## The examples on a LocalStack of your own, until Ctrl-C (no Docker; LOCALSTACK_PORT=4566 chooses the port)
	@env -u DATABASE_URL scripts/with-postgres scripts/dev/localstack up

deploy: ## The template's two stacks, into your AWS account; never tried on AWS itself (ARGS="SourceQueue=fifo"; see docs/reference/deployment.md)
	@scripts/deploy $(ARGS)

package: ## Release builds as zips for `sam deploy`, checked against the template (ARGS="--arch arm64")
	@scripts/package $(ARGS)

bench: ## Rust, Node and Python against what one writes by hand (about nine minutes, after the release builds); ARGS=--help lists more
	@scripts/with-postgres cargo run --quiet --profile release-bench -p lambda-inbox-benches -- $(ARGS)

lint: ## Format, linters and type checkers, docs, dependencies, spelling, unchanged migrations (needs npm; ARGS=python runs one part)
	@scripts/lint $(ARGS)

format: ## Format Rust, Python, JavaScript and TypeScript (needs npm)
	@scripts/lint --format

generate: ## Write all generated files again
	@scripts/dev/generate

docs: ## The documentation as a book, with its links checked
	@scripts/dev/docs

audit: ## Known vulnerabilities of the dependencies (needs the network)
	@scripts/tool cargo-deny check advisories

help: ## Show this list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/^([a-z-]+):.*## /\1\t/' | expand -t 17
