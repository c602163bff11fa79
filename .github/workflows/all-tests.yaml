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

  etcd-scripts:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - name: Fetch etcd's Raft scripts
        run: |
          git clone https://github.com/etcd-io/raft /tmp/etcd-raft
          git -C /tmp/etcd-raft checkout cdfbeed3149e6dd1c7881853d8ed5993ffcd6be2
      - run: npm run -s verify -- interop --dir /tmp/etcd-raft/quorum/testdata
      - run: npm run -s verify -- interop --dir /tmp/etcd-raft/confchange/testdata
      - run: npm run -s verify -- interop --dir /tmp/etcd-raft/testdata

  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - run: npm audit
