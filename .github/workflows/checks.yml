# Runs one script of .ci as root in Debian 12, whose packages it installs. Network namespaces need the privileges.
name: checks

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      group:
        description: A group of .ci/nightly, instead of .ci/run
        type: string
        required: true

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: rust:1-bookworm
      options: --privileged --init
    env:
      GROUP: ${{ inputs.group }}
    steps:
      - uses: actions/checkout@v5
        with:
          # Upgrades build the released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - run: git config --global --add safe.directory "$PWD" && rustup toolchain install
      - run: if [ -n "$GROUP" ]; then .ci/nightly "$GROUP"; else .ci/run; fi
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: output-${{ inputs.group || 'run' }}
          path: tandem-results
