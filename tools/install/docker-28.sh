#!/usr/bin/env bash
# Usage: docker-28.sh DIRECTORY FINAL_DIRECTORY SUITE
# Unpacks dockerd, containerd and runc of a Debian release, with that release's libraries, into an existing directory.
# They start only after it has been renamed to FINAL_DIRECTORY. The engine uses the system's docker-init and iptables.
set -euo pipefail

target=$(realpath "${1:?usage: docker-28.sh DIRECTORY FINAL_DIRECTORY SUITE}")
final=$2 suite=$3
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
bash "$(dirname "$0")/debian-packages.sh" --with-libraries "$root" "$suite" docker.io containerd runc
cd "$root"
loader=$(find usr/lib -path '*-linux-gnu/ld-linux*' -print -quit)
mv "$(dirname "$loader")" "$target/lib"
loader=lib/${loader##*/}
apt-get download -qq -o APT::Sandbox::User=root patchelf
dpkg-deb --extract patchelf_*.deb .

# dockerd and runc start /proc/self/exe again, so neither a script that calls the loader nor a relative path would work.
for path in usr/bin/{containerd,containerd-shim-runc-v2} usr/sbin/{docker-proxy,dockerd,runc}; do
  usr/bin/patchelf --set-interpreter "$final/$loader" --force-rpath --set-rpath "$final/lib" "$path"
  mv "$path" "$target/"
done

version_of() { "$target/$loader" --library-path "$target/lib" "$target/$1" --version; }
version_of containerd
version_of runc
version_of dockerd
if [[ $(version_of dockerd) != 'Docker version 28.'* ]]; then
  echo "warning: Debian $suite no longer has Docker 28, so the tests run on the version above." \
    'Update the tests that fail, and the tested version in the manual. See "When Debian moves on" in test/README.md.' >&2
fi
