# Tests each push and pull request. The release workflow calls it for a tag. See docs/contributing/testing.md.
name: CI

on:
  push:
    branches: ['**']
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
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
      command: .ci/run ${{ matrix.stages }}

  macos:
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: npm run release && SKEIN_PREFIX="$RUNNER_TEMP/skein" sh out/release/install.sh
      - run: npm test -- --keep-going client

  # Includes the development packages, because some of them are bundled into the console.
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: npm audit
