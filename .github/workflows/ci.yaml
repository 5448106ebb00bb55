name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # .ci/run expects root on Debian 12, and starts a container engine of its own.
    container:
      image: node:20-bookworm
      options: --privileged --init
      volumes:
        - /var/lib/docker
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests build the earlier releases from the history.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE" && .ci/run
