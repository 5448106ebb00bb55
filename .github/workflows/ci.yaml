name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  # This job reports the most common mistakes within minutes.
  static:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: npm ci && npm run build
      - run: npm run typecheck
      - run: npm run lint
      - run: npm run format:check

  # This job runs all tests. It fetches Node 24 and 26 itself.
  ci:
    needs: static
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # .ci/run expects root on Debian 12, and starts a container engine of its own.
    container:
      image: node:20-bookworm
      options: --privileged --init
      volumes:
        - /var/lib/docker
    steps:
      - uses: actions/checkout@v7
        with:
          # The tests build the earlier releases from the history.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE" && .ci/run
