#!/usr/bin/env bash
# Usage: restic-and-nft.sh DIRECTORY SUITE
# Makes DIRECTORY/bin/restic and DIRECTORY/bin/nft run those of a Debian release, with that release's libraries.
set -euo pipefail

target=$(realpath "${1:?usage: restic-and-nft.sh DIRECTORY SUITE}")
mkdir "$target/root" "$target/bin"
bash "$(dirname "$0")/debian-packages.sh" --with-libraries "$target/root" "$2" restic nftables
cd "$target/root"
loader=$(find . -path '*-linux-gnu/ld-linux*' -print -quit)
triplet=$(basename "$(dirname "$loader")")
for path in usr/bin/restic usr/sbin/nft; do
  # The directory is renamed afterwards.
  cat >"$target/bin/${path##*/}" <<SCRIPT
#!/bin/sh
root=\${0%/*}/../root
exec "\$root/$loader" --library-path "\$root/lib/$triplet:\$root/usr/lib/$triplet" "\$root/$path" "\$@"
SCRIPT
done
chmod +x "$target"/bin/*
"$target/bin/restic" version
"$target/bin/nft" --version
