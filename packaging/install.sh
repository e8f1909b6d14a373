#!/bin/sh
# Installs the skein command and its manual on this machine. It starts no node.
#
#   SKEIN_PREFIX        where to install (default: /usr/local if it is writable, or else ~/.local)
#   SKEIN_DOWNLOAD_URL  another directory with this release
set -eu

# "npm run release" fills in these three.
version=
download_url=
checksums=

say() { printf '%s\n' "$*" >&2; }
fail() {
  say "cannot install Skein: $*"
  exit 1
}
has() { command -v "$1" >/dev/null 2>&1; }

download() {
  url=${SKEIN_DOWNLOAD_URL:-$download_url}
  case $url in
    http://* | https://*) ;;
    *) fail "set SKEIN_DOWNLOAD_URL to the https:// address of the directory with $1" ;;
  esac
  url=$(printf '%s\n' "${url%/}/$1" | sed "s/{version}/$version/g")
  say "Downloading $url"
  if has curl; then
    curl -fsSL --connect-timeout 30 --speed-time 30 -o "$work/$1" "$url"
  elif has wget; then
    wget -q -T 30 -O "$work/$1" "$url"
  else
    fail 'install curl or wget first'
  fi || fail "the download of $url failed"
}

# Puts a verified file of the release into $work.
fetch() {
  if [ -f "$0" ] && [ -f "$(dirname "$0")/$1" ]; then cp "$(dirname "$0")/$1" "$work/$1"; else download "$1"; fi
  if has sha256sum; then sum=$(sha256sum <"$work/$1"); else sum=$(shasum -a 256 <"$work/$1"); fi
  printf '%s\n' "$checksums" | grep -qxF "${sum%% *}  $1" ||
    fail "the SHA-256 checksum of $1 differs from the one in this script"
}

install_archive() {
  name=skein-$version-linux-$1
  fetch "$name.tar.gz"
  tar -xzof "$work/$name.tar.gz" -C "$work"
  if ! output=$("$work/$name/skein" --version 2>&1); then
    case $output in
      *libatomic*) fail 'libatomic is missing; run "apt-get install libatomic1" or "dnf install libatomic" first' ;;
      *) fail "it does not run on this machine (it needs glibc 2.34 or newer): $output" ;;
    esac
  fi
  mv -f "$work/$name/skein" "$prefix/bin/skein"
  rm -rf "$prefix/share/doc/skein"
  mv "$work/$name" "$prefix/share/doc/skein"
  say "The manual is in $prefix/share/doc/skein/docs."
  if has systemctl && systemctl is-active --quiet skein-manager skein-worker 2>/dev/null; then
    say 'warning: the node on this host was not restarted; upgrade nodes with "skein cluster upgrade"'
  fi
}

install_npm_package() {
  has npm || fail 'on macOS, install Node.js with npm first'
  node -e 'process.exit(parseInt(process.versions.node) < 18 ? 1 : 0)' ||
    fail "Node $(node --version) is too old; install Node 18 or newer from https://nodejs.org"
  fetch "skein-$version.tgz"
  npm install --global --prefix "$prefix" --ignore-scripts --no-audit --no-fund --loglevel=error "$work/skein-$version.tgz" >&2
}

main() {
  [ -n "$version" ] || fail 'this is a template; use the install.sh that "npm run release" writes'
  [ $# = 0 ] || fail 'this script takes no arguments; set SKEIN_PREFIX or SKEIN_DOWNLOAD_URL instead'
  case $(uname -sm) in
    'Linux x86_64') set -- install_archive x64 ;;
    'Linux aarch64' | 'Linux arm64') set -- install_archive arm64 ;;
    Darwin*) set -- install_npm_package ;;
    *) fail "there is no build for $(uname -sm), only for Linux and macOS on x64 and arm64" ;;
  esac
  prefix=${SKEIN_PREFIX:-}
  if [ -z "$prefix" ]; then
    if [ -w /usr/local ] && [ -w /usr/local/bin ]; then prefix=/usr/local; else prefix=$HOME/.local; fi
  fi
  umask 022
  # Not in /tmp, which may be mounted noexec. A rename within one file system also replaces a running binary safely.
  { mkdir -p "$prefix/bin" "$prefix/share/doc" && work=$(mktemp -d "$prefix/bin/.skein.XXXXXX"); } ||
    fail "$prefix is not writable; set SKEIN_PREFIX to another directory"
  trap 'rm -rf "$work"' EXIT
  trap 'exit 1' HUP INT TERM
  "$@"
  installed=$("$prefix/bin/skein" --version)
  say "Installed $prefix/bin/skein: $installed"
  [ "$(command -v skein)" -ef "$prefix/bin/skein" ] ||
    say "warning: to use it as \"skein\", put $prefix/bin first on your PATH"
}

# Nothing runs until the whole script has arrived.
main "$@" </dev/null
