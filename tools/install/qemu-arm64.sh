#!/usr/bin/env bash
# Usage: qemu-arm64.sh DIRECTORY
# Unpacks Debian 13's static qemu-aarch64, and the arm64 libraries that the single file needs.
set -euo pipefail

target=${1:?usage: qemu-arm64.sh DIRECTORY}
unpacked=$(mktemp -d)
trap 'rm -rf "$unpacked"' EXIT
bash "$(dirname "$0")/debian-packages.sh" "$unpacked" trixie qemu-user {libc6,libstdc++6,libgcc-s1,libatomic1}-arm64-cross
mkdir -p "$target"
mv "$unpacked/usr/bin/qemu-aarch64" "$target/"
mv "$unpacked/usr/aarch64-linux-gnu" "$target/root"
"$target/qemu-aarch64" --version
