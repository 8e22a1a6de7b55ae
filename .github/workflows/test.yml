name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: test-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  quick:
    runs-on: ubuntu-latest
    timeout-minutes: 90 # more than the budget of .ci/run, so that its summary is printed
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # test/compat builds the releases from the history
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.26.x
          cache-dependency-path: '**/go.sum'
      - run: .ci/run quick
        env:
          # Some steps check only what differs from BASE: the commit before a push, or else the
          # target branch. A first or forced push has no such commit.
          BASE: >-
            ${{ !github.event.created && !github.event.forced && github.event_name == 'push'
            && github.event.before || format('origin/{0}', github.base_ref || 'main') }}

  short:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.26.x
      # The tests sync real files, which can take much longer than on Linux.
      - run: go test -short -run . -timeout 40m ./... && go -C test test -short -run . -timeout 40m ./...
        shell: bash
