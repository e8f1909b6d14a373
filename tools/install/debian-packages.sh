#!/usr/bin/env bash
# Usage: debian-packages.sh [--with-libraries] DIRECTORY SUITE PACKAGE...
# Unpacks packages of another Debian release into an existing directory, from the mirror that apt already uses.
# The system's packages and apt's own lists are not changed. Calls with the same SKEIN_APT_LISTS download a release's lists once.
set -euo pipefail

# The releases that have moved from Debian's mirrors to its archive, separated by spaces.
archived=''

with_libraries=false
if [ "${1-}" = --with-libraries ]; then
  with_libraries=true
  shift
fi
target=$(realpath "${1:?usage: debian-packages.sh [--with-libraries] DIRECTORY SUITE PACKAGE...}")
suite=$2
shift 2
packages=("$@")
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
if [ -z "$mirror" ]; then
  echo "cannot download $*: apt has no Debian mirror; run apt-get update" >&2
  exit 1
fi
if [[ " $archived " == *" $suite "* ]]; then mirror=http://archive.debian.org/debian; fi

fail() {
  printf '%s\n' "cannot download ${packages[*]} of Debian $suite: $1" "$2" \
    'SKEIN_TEST_PINNED=1 installs and tests only what a release needs. See "When Debian moves on" in test/README.md.' >&2
  exit 1
}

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
compgen -G "$state/lists/*_Packages*" >/dev/null || apt-get "${options[@]}" --error-on=any update ||
  fail "apt cannot read its package lists" \
    "If it has left the mirrors, add it to \"archived\" in tools/install/debian-packages.sh. If a key is missing, use a newer debian-archive-keyring."

# Without this host's packages, apt sees only those of the release.
options+=(-o Dir::State::status=/dev/null)
libraries=()
if $with_libraries; then
  mapfile -t libraries < <(
    apt-cache "${options[@]}" depends --important "$@" | awk '$1 ~ /Depends:$/ && $2 ~ /^lib/ { print $2 }' |
      xargs -r apt-get "${options[@]}" --simulate --no-install-recommends install | awk '$1 == "Inst" { print $2 }'
  )
fi
apt-get "${options[@]}" download "$@" "${libraries[@]}" ||
  fail "see apt's error above" "If a package was renamed or removed, change its name or its release in tools/install."
for deb in ./*.deb; do dpkg-deb -x "$deb" "$target"; done
