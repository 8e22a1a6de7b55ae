# Runs each step of .ci/run in a job of its own. That script has the only list of the steps.
name: steps

on:
  workflow_call:
    inputs:
      nightly:
        description: Run the steps of the night instead of those that every commit must pass
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          steps=$(.ci/run list ${{ inputs.nightly && 'nightly' || '' }} | jq -Rnc '[inputs]')
          echo "steps=$steps" >>"$GITHUB_OUTPUT"

  step:
    name: ${{ matrix.step }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    runs-on: ubuntu-latest
    timeout-minutes: ${{ inputs.nightly && 250 || 90 }} # more than BUDGET, so that the summary is printed
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # test/compat builds the releases from the history
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true # govulncheck also judges the standard library
          cache: false # all jobs would share the cache of the first to finish, which builds next to nothing
      # As root, a step installs the programs that its tests need, and the tests can mount file systems.
      - run: sudo --preserve-env env "PATH=$PATH" .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}
          BUDGET: ${{ inputs.nightly && 14400 || 4800 }}
