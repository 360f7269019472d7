# Runs .ci/run for each pull request. This workflow has never run on GitHub.
name: ci

on: pull_request

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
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
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup update stable
      - name: Make room for the builds
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      # The scripts install these only as root. The tests start their own servers.
      - name: Install the servers' programs
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends postgresql pgbouncer redis-server
          sudo systemctl stop postgresql pgbouncer redis-server
      - run: .ci/run
        env:
          # The machine is new each time.
          CI_CACHE: ""
          CHROMIUM: /usr/bin/google-chrome
