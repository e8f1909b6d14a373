# The Linux machine on which the other workflows run tests.
name: Linux

on:
  workflow_call:
    inputs:
      command:
        description: Shell command that installs the tests' programs and runs the tests
        type: string
        required: true
      timeout-minutes:
        type: number
        default: 60

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.timeout-minutes }}
    # The tests' programs are installed from Debian 12. Their Docker Engines need privileges, and a /tmp that is not on overlayfs.
    container:
      image: node:22.20.0-bookworm
      options: --privileged --init --cgroupns=host --volume /tmp --volume /lib/modules:/lib/modules:ro
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --system --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v3.2.1
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          micromamba-version: 2.9.0-0
          init-shell: none
      - run: apt-get update -qq && apt-get install -y -qq kmod
      # Hosted runners do not load these. Tests that find one missing are skipped, which fails every run but a release's.
      - run: modprobe -a br_netfilter btrfs xfs vxlan wireguard
        continue-on-error: true
      - run: ${{ inputs.command }}
      - name: Print each test file's result, time and load
        if: ${{ always() && hashFiles('test-results/history.jsonl') != '' }}
        run: cat test-results/history.jsonl
