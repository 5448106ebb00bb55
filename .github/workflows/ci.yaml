name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  first-tier:
    uses: ./.github/workflows/tier.yaml
    with:
      script: .ci/run
