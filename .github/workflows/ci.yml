# Runs the steps of .ci/run for each pull request and each push to main, and tests with the newest dependencies once a week.
# This workflow has never run on GitHub.
name: ci

on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "23 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    name: ${{ matrix.name }}
    if: github.event_name == 'pull_request' || github.event_name == 'push'
    strategy:
      fail-fast: false
      matrix:
        # Together, these are the steps of a plain `.ci/run`.
        include:
          - { name: tests, steps: build other-tests }
          - { name: emulator, steps: build localstack }
          - { name: lint and core, steps: lint core }
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      # Pinned, because a new Rust has new lints. release.yml has the same version.
      RUSTUP_TOOLCHAIN: 1.95.0
    steps:
      - uses: actions/checkout@v6
        with:
          # Some tests build an earlier release from its commit.
          fetch-depth: 0
          persist-credentials: false
      # The tests install from a clone of this checkout, and a pull request's commit is on no branch.
      - run: git switch --create tested
      - uses: actions/setup-node@v6
        with:
          node-version: 20
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest
      # The package tests fetch the newest and the oldest supported Node and Python with it. The versions above run everything else.
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - uses: actions/cache@v5
        with:
          # .ci/run keeps the compiled dependencies and its tools in the first folder.
          path: |
            ~/.cache/lambda-inbox-ci
            ~/.cargo/registry/cache
            ~/.cargo/registry/index
            ~/.cache/pip
            ~/.npm
          key: ci-${{ matrix.name }}-${{ env.RUSTUP_TOOLCHAIN }}-${{ hashFiles('Cargo.lock', '**/package-lock.json', '**/requirements.txt', '**/constraints.txt', 'scripts/tool') }}
      - name: Make room for the builds
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      # .ci/run installs these only as root. The tests start their own servers.
      - &install-servers
        name: Install the servers' programs
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends postgresql pgbouncer redis-server
          sudo systemctl stop postgresql pgbouncer redis-server
      - run: .ci/run ${{ matrix.steps }}
        env:
          CHROMIUM: /usr/bin/google-chrome

  newest-dependencies:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest
      - run: rustup update stable
      - *install-servers
      - run: scripts/dev/newest-dependencies
