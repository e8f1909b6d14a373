#!/usr/bin/env bash
# Usage: debian-server.sh DIRECTORY SUITE PACKAGE...
# Bootstraps a Debian server with systemd, sshd and sudo into an existing directory, from the mirror that apt already uses.
# The packages are not installed: they and their dependencies are the server's only apt repository, so it needs no network.
set -euo pipefail

root=$(realpath "${1:?usage: debian-server.sh DIRECTORY SUITE PACKAGE...}")
suite=$2
shift 2
# apt reads it as its own user.
chmod 755 "$root"
tools=$(mktemp -d)
trap 'rm -rf "$tools"' EXIT
bash "$(dirname "$0")/debian-packages.sh" "$tools" "$suite" debootstrap
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)

# No mount or process outlives these namespaces, even after an interrupt.
isolated=(unshare --mount --pid --fork --kill-child)
DEBOOTSTRAP_DIR=$tools/usr/share/debootstrap "${isolated[@]}" "$tools/usr/sbin/debootstrap" --variant=minbase \
  --keyring=/usr/share/keyrings/debian-archive-keyring.gpg "$suite" "$root" "$mirror" >/dev/null
apt-config dump Acquire | grep -iE '::(Check-[a-z-]+|Proxy) ' >"$root/etc/apt/apt.conf.d/download" || [ $? = 1 ]

"${isolated[@]}" --root="$root" --mount-proc env -u TMPDIR LC_ALL=C bash -euo pipefail -s "$suite" "$@" <<'END'
suite=$1
shift
apt_get() { apt-get -qq -y --no-install-recommends -o Acquire::Retries=3 -o Dpkg::Use-Pty=0 "$@" </dev/null >/dev/null; }
# Start no service during the installation.
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
apt_get update
apt_get install systemd systemd-sysv dbus libpam-systemd openssh-server sudo iproute2
if [ "$suite" = forky ]; then
  # As on Ubuntu 26.04, which keeps GNU's cp, mv and rm.
  apt_get install sudo-rs rust-coreutils
  ln -sf sudo-rs /usr/bin/sudo
  for program in /usr/lib/cargo/bin/coreutils/*; do
    case ${program##*/} in cp | mv | rm) ;; *) ln -sf "$program" /usr/bin/ ;; esac
  done
fi
useradd --create-home --shell /bin/bash admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
chmod 440 /etc/sudoers.d/admin

apt_get clean
apt_get install --download-only "$@"
mkdir /srv/packages
cd /srv/packages
for file in /var/cache/apt/archives/*.deb; do
  name=$(dpkg-deb --field "$file" Package).deb
  mv "$file" "$name"
  dpkg-deb --field "$name"
  printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$name" "$(wc -c <"$name")" "$(sha256sum <"$name" | cut -c1-64)"
done >Packages
rm -rf /usr/sbin/policy-rc.d /etc/apt/apt.conf.d/download /etc/apt/sources.list.d/* /var/lib/apt/lists/*
echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list
: >/etc/resolv.conf
: >/etc/machine-id
END
