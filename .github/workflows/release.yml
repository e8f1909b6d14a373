# Publishes a release for a tag such as v0.3.0. See "Make a release" in docs/contributing/recipes.md.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: sudo apt-get update && sudo apt-get install -y binutils-aarch64-linux-gnu
      - run: npm run release -- --tag "$GITHUB_REF_NAME"
      - run: SKEIN_PREFIX="$RUNNER_TEMP/skein" sh out/release/install.sh
      - uses: actions/upload-artifact@v7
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
      image: node:22-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: out
      - run: apt-get update && bash tools/install/qemu-arm64.sh /var/cache/skein-tests/qemu-arm64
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
      - uses: actions/download-artifact@v8
        with:
          name: release
      - run: gh release create "$GITHUB_REF_NAME" release/* --verify-tag --title "$GITHUB_REF_NAME" --notes-file release-notes.md
