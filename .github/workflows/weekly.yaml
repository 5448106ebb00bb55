# Tries inputs that no earlier run has tried. A failure prints the command that repeats it.
name: Weekly

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  fresh-seeds:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        command:
          - npm run fuzz
          - bin/balsa sim search --faults everything --seeds 500 --first-seed "$(date +%s)"
          - bin/balsa sim search --faults lasting --seeds 500 --first-seed "$(date +%s)"
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: npm ci && npm run build
      - run: ${{ matrix.command }}
