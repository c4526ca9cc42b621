# Runs every test each night, and looks for new bugs. This workflow has never run on GitHub; only actionlint has checked
# it.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  all:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      image: debian:bookworm
      options: --privileged --init # the tests make namespaces and containers
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the linters compare with 1.0.0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3
      - run: deploy/install-toolchain /opt/toolchain && echo /opt/toolchain/bin >>"$GITHUB_PATH"
      - run: tests/run --all
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs
          path: build/logs

  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: debian:bookworm
      options: --privileged --init # the tests make namespaces
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3
      - run: deploy/install-toolchain /opt/toolchain && echo /opt/toolchain/bin >>"$GITHUB_PATH"
      - uses: actions/cache@v6
        with:
          path: build/fuzz/corpus
          key: corpus-${{ github.run_id }}
          restore-keys: corpus-
      - run: tests/tools/search --seconds 300
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: findings
          path: build/search
