# Runs each group of .ci/nightly on a machine of its own.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      groups: ${{ steps.list.outputs.groups }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # The test cluster of these two groups needs cgroup v1, which hosted runners lack.
      - id: list
        run: |
          echo "::warning::The groups chart and kubernetes do not run on hosted runners"
          echo "groups=$(.ci/nightly --list | cut -d' ' -f1 | jq -Rnc '[inputs] - ["chart", "kubernetes"]')" >>"$GITHUB_OUTPUT"

  group:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        group: ${{ fromJSON(needs.list.outputs.groups) }}
    uses: ./.github/workflows/checks.yml
    with:
      group: ${{ matrix.group }}
