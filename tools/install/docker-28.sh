#!/usr/bin/env bash
# Usage: docker-28.sh DIRECTORY
# Unpacks dockerd and containerd of Debian 14 (Docker 28.5 or later) into an existing directory.
# The engine uses the system's runc, docker-init and iptables.
set -euo pipefail

target=$(realpath "${1:?usage: docker-28.sh DIRECTORY}")
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
bash "$(dirname "$0")/debian-packages.sh" "$root" forky docker.io containerd
cp "$root"/usr/bin/{containerd,containerd-shim-runc-v2} "$root"/usr/sbin/{docker-proxy,dockerd} "$target/"
# Fails if the programs need a newer C library than this system has.
"$target/dockerd" --version
"$target/containerd" --version
