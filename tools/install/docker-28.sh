#!/usr/bin/env bash
# Usage: docker-28.sh DIRECTORY
# Unpacks dockerd and containerd of Debian 14 (Docker 28.5 or later) into an existing directory, from the
# mirror that apt already uses. The system's packages and apt's own lists are not changed.
# The engine uses the system's runc, docker-init and iptables.
set -euo pipefail

target=$(realpath "${1:?usage: docker-28.sh DIRECTORY}")
suite=forky
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
if [ -z "$mirror" ]; then
  echo 'cannot download Docker 28: apt has no Debian mirror; run apt-get update' >&2
  exit 1
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial cache
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >sources.list
options=(
  -qq -o APT::Sandbox::User=root -o Acquire::Retries=3
  -o "Dir::Etc::sourcelist=$work/sources.list" -o Dir::Etc::sourceparts=/dev/null
  -o "Dir::State::lists=$work/lists" -o "Dir::Cache=$work/cache"
)
apt-get "${options[@]}" update
apt-get "${options[@]}" download "docker.io/$suite" "containerd/$suite"
for deb in ./*.deb; do dpkg-deb -x "$deb" root; done
cp root/usr/bin/{containerd,containerd-shim-runc-v2} root/usr/sbin/{docker-proxy,dockerd} "$target/"
# Fails if the programs need a newer C library than this system has.
"$target/dockerd" --version
"$target/containerd" --version
