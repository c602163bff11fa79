name: All tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  all-tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The tests run earlier releases from their commits.
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - name: Install the tools without which tests are skipped
        run: |
          sudo apt-get update
          sudo apt-get install -y nginx postgresql prometheus socat softhsm2 strace
          npm install --prefix "$RUNNER_TEMP/pkcs11" --no-save pkcs11js@2.1.7
      # Root lets tests mount disks and create network namespaces.
      - run: sudo env "PATH=$PATH" "NODE_PATH=$RUNNER_TEMP/pkcs11/node_modules" CI=true npm run test:all
