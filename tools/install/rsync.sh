#!/usr/bin/env bash
# Unpacks a version of rsync as DIRECTORY/rsync: rsync.sh DIRECTORY debian|conda-forge VERSION
set -euo pipefail
cd "$1"
if [ "$2" = debian ]; then
  apt-get download -qq -o APT::Sandbox::User=root "rsync=$3*"
  dpkg-deb --extract rsync_*.deb package
  rm rsync_*.deb
  ln -s package/usr/bin/rsync rsync
else
  # The program finds its libraries by a relative path, so the directory can be renamed.
  micromamba create -y -q -p "$1/environment" -c conda-forge "rsync=$3"
  ln -s environment/bin/rsync rsync
fi
./rsync --version | grep "version $3 "
