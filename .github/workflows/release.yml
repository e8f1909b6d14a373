# Publishes a release for a tag such as v0.8.0. Started by hand, it is a dry run that publishes nothing.
# See "Make a release" in CONTRIBUTING.md.
name: Release

on:
  push:
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml
    with:
      pinned: true

  # An advisory can appear at any time, so only the nightly run fails on one.
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    continue-on-error: true
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          persist-credentials: false
      - run: npm audit

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: node:22.20.0-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --system --add safe.directory '*'
      - run: apt-get update && apt-get install -y binutils-aarch64-linux-gnu
      # A dry run checks the tag that the version will get.
      - run: npm run release -- --tag "${TAG:-v$(node -p 'require("./package.json").version')}"
        env:
          TAG: ${{ github.ref_type == 'tag' && github.ref_name || '' }}
      - run: SKEIN_PREFIX="$RUNNER_TEMP/skein" sh out/release/install.sh
      - uses: actions/upload-artifact@v7.0.1
        with:
          name: release
          path: out/release*
          if-no-files-found: error

  # Starts the arm64 binary of the release under qemu-user, which is installed from Debian's packages.
  arm64:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: node:22.20.0-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8.0.1
        with:
          name: release
          path: out
      - run: apt-get update && apt-get install -y debian-archive-keyring
      - run: bash tools/install/qemu-arm64.sh /var/cache/skein-tests/qemu-arm64
      - run: dpkg-deb --extract out/release/*_arm64.deb out/arm64
      - run: SKEIN_TEST_ARM64="$PWD/out/arm64/usr/bin/skein" npm test -- test/e2e/arm64.test.ts

  # Only this job may write, and it runs none of the dependencies' code.
  publish:
    needs: [test, build, arm64]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v8.0.1
        with:
          name: release
      - run: ls -l release/* release-notes.md
      - if: github.event_name == 'push'
        run: gh release create "$GITHUB_REF_NAME" release/* --verify-tag --title "$GITHUB_REF_NAME" --notes-file release-notes.md
