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
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # The tests' programs are installed from Debian 12. Their Docker Engines need privileges, and a /tmp that is not on overlayfs.
    container:
      image: node:22-bookworm
      options: --privileged --init --cgroupns=host --volume /tmp --volume /lib/modules:/lib/modules:ro
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --system --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: npm test -- install
      - run: npm test -- --all --keep-going

  macos:
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: npm run release && SKEIN_PREFIX="$RUNNER_TEMP/skein" sh out/release/install.sh
      - run: npm test -- --keep-going client
