#!/usr/bin/env bash
# Installs a version of rsync from conda-forge as DIRECTORY/rsync: rsync.sh DIRECTORY VERSION
set -euo pipefail
cd "$1"
# The program finds its libraries by a relative path, so the directory can be renamed.
micromamba create -y -q -p "$1/environment" -c conda-forge "rsync=$2"
ln -s environment/bin/rsync rsync
./rsync --version | grep "version $2 "
