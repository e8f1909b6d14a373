# Runs every test, including the long stage that CI leaves out. See docs/contributing/testing.md.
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
