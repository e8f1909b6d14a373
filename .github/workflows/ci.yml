# Tests each push and pull request. The release workflow calls it for a tag. See docs/contributing/testing.md.
name: CI

on:
  push:
    branches: ['**']
  pull_request:
  workflow_call:
    inputs:
      pinned:
        description: Leaves out the tests whose programs can change without a commit
        type: boolean
        default: false

permissions:
  contents: read

concurrency:
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        stages:
          - types lint unit smoke
          - sim
          - build integration docker-20.10
          - build e2e
    uses: ./.github/workflows/linux.yml
    with:
      command: SKEIN_TEST_PINNED=${{ inputs.pinned && 1 || 0 }} .ci/run ${{ matrix.stages }}

  # It uses the Node, npm and system programs of an image that changes each week.
  macos:
    if: ${{ !inputs.pinned }}
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          persist-credentials: false
      - run: npm run release && SKEIN_PREFIX="$RUNNER_TEMP/skein" sh out/release/install.sh
      - run: npm test -- --keep-going client
