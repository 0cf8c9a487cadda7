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
      # The programs then do not depend on the files in .git, which every checkout writes anew.
      TANDEM_COMMIT: ${{ github.sha }}
      CACHED: |
        ~/.cache/tandem
        ~/.cache/tandem-ci
        /usr/local/cargo/registry
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade builds the latest release.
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
      # The run of .ci/run on main saves its builds, tools and references. Other commits reuse its libraries, and the nightly
      # groups of the same commit also its programs.
      - id: cache
        uses: actions/cache/restore@v4
        with:
          path: ${{ env.CACHED }}
          key: checks-${{ hashFiles('rust-toolchain.toml', 'Cargo.lock', 'Cargo.toml') }}-${{ github.sha }}
          restore-keys: checks-${{ hashFiles('rust-toolchain.toml', 'Cargo.lock', 'Cargo.toml') }}-
      - name: Date the sources before the cached build of the same commit
        if: steps.cache.outputs.cache-hit == 'true'
        run: find . -path ./.git -prune -o -exec touch --no-dereference --date=2000-01-01 {} +
      - run: if [ -n "$GROUP" ]; then .ci/nightly "$GROUP"; else .ci/run; fi
      - uses: actions/cache/save@v4
        if: github.event_name == 'push' && steps.cache.outputs.cache-hit != 'true'
        with:
          path: ${{ env.CACHED }}
          key: ${{ steps.cache.outputs.cache-primary-key }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: output-${{ inputs.group || 'run' }}
          path: tandem-results
