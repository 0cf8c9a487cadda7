# Renders the published runs, and serves them with GitHub Pages.
name: site

on:
  push:
    branches: [main]
    paths: [compat/reports/**, harness/report/**]
  workflow_dispatch:

permissions:
  contents: read

concurrency: site

jobs:
  render:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry
            target
          key: site-${{ hashFiles('rust-toolchain.toml', 'Cargo.lock', 'Cargo.toml') }}
      - run: cargo tandem report compat/reports/runs/*.json.gz --publish compat/reports/site
      - uses: actions/upload-pages-artifact@v4
        with:
          path: compat/reports/site

  deploy:
    needs: render
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      pages: write
      id-token: write
    environment: github-pages
    steps:
      - uses: actions/deploy-pages@v4
