#!/usr/bin/env bash
# Usage: debian-packages.sh DIRECTORY SUITE PACKAGE...
# Unpacks packages of another Debian release into an existing directory, from the mirror that apt already uses.
# The system's packages and apt's own lists are not changed. Calls with the same SKEIN_APT_LISTS download a release's lists once.
set -euo pipefail

target=$(realpath "${1:?usage: debian-packages.sh DIRECTORY SUITE PACKAGE...}")
suite=$2
shift 2
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
if [ -z "$mirror" ]; then
  echo "cannot download $*: apt has no Debian mirror; run apt-get update" >&2
  exit 1
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
state=${SKEIN_APT_LISTS:-$work}/$suite
mkdir -p "$state/lists/partial" "$state/cache"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >"$state/sources.list"
options=(
  -qq -o APT::Sandbox::User=root -o Acquire::Retries=3
  -o "Dir::Etc::sourcelist=$state/sources.list" -o Dir::Etc::sourceparts=/dev/null
  -o "Dir::State::lists=$state/lists" -o "Dir::Cache=$state/cache" -o Dir::Cache::pkgcache=pkgcache.bin
)
compgen -G "$state/lists/*_Packages*" >/dev/null || apt-get "${options[@]}" update
apt-get "${options[@]}" download "${@/%//$suite}"
for deb in ./*.deb; do dpkg-deb -x "$deb" "$target"; done
