# Runs `make test` and `make test-long` on both architectures. scripts/github says how.
name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

# Each commit on main has another share of the end-to-end tests, so only the runs of a pull request replace each other.
concurrency:
  group: test-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          # The number of commits chooses the share.
          fetch-depth: 0
          persist-credentials: false
      - run: make github-test
