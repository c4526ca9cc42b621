# Runs the tests. This workflow has never run on GitHub; only actionlint has checked it (the test deploy/workflows).
name: tests

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - {debian: bookworm, options: --ci}
          - {debian: trixie, options: ""}
    container:
      image: debian:${{ matrix.debian }}
      options: --privileged --init # the tests make namespaces and containers
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the linters compare with 1.0.0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3 # for the toolchain, and for CoreDNS in tests/chaos
      - run: deploy/install-toolchain /opt/toolchain && echo /opt/toolchain/bin >>"$GITHUB_PATH"
      - run: tests/run ${{ matrix.options }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ matrix.debian }}
          path: build/logs
