# Runs every test, including the long stage that CI leaves out, and the audit. See docs/contributing/testing.md.
name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/linux.yml
    with:
      command: npm test -- install && npm test -- --all --keep-going
      timeout-minutes: 240

  # Includes the development packages, because some of them are bundled into the console.
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          persist-credentials: false
      - run: npm audit
