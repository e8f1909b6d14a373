#!/usr/bin/env bash
# Installs Docker Compose from conda-forge as DIRECTORY/bin/docker-compose: docker-compose.sh DIRECTORY VERSION
set -euo pipefail
directory=$1 version=$2
micromamba create -y -q -p "$directory/environment" -c conda-forge "docker-compose=$version"
# The directory is renamed afterwards, and the program needs nothing else from the environment.
install -D "$directory/environment/bin/docker-compose" "$directory/bin/docker-compose"
rm -rf "$directory/environment"
"$directory/bin/docker-compose" version
