name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The tests run earlier releases from their commits.
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      # Root installs the tests' tools, and lets tests mount disks.
      - run: sudo env "PATH=$PATH" CI=true .ci/run
