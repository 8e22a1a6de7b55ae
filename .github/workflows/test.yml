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
  linux:
    uses: ./.github/workflows/steps.yml

  short:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          cache-dependency-path: '**/go.sum'
      # The tests sync real files, which can take much longer than on Linux.
      - run: go test -short -run . -timeout 40m ./...
        shell: bash
      - run: go -C test test -short -run . -timeout 40m ./...
        if: ${{ !cancelled() }}
        shell: bash

  # Require this one check in the branch's protection. Its name stays the same when steps are added.
  passed:
    needs: [linux, short]
    if: ${{ always() }} # GitHub counts a skipped job as passed
    runs-on: ubuntu-latest
    steps:
      - run: test "$RESULTS" = 'success success'
        env:
          RESULTS: ${{ join(needs.*.result, ' ') }}
