# Makes the files of a release, and attaches them to the run. It publishes nothing. This workflow has never run on
# GitHub; only actionlint has checked it (the test deploy/workflows).
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: debian:bookworm
      options: --privileged --init # deploy/release compiles in containers, which have the toolchain
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: The tag names the version
        if: github.ref_type == 'tag'
        run: grep -F "NATTER_RELEASE \"${GITHUB_REF_NAME#v}\"" lib/nats/version.h
      - run: deploy/release build/dist
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: build/dist
          if-no-files-found: error
