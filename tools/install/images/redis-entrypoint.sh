#!/bin/sh
# Runs the server as the user redis. The public image is built with protected mode off.
set -e
case $1 in -*) set -- redis-server "$@" ;; esac
[ "$1" = redis-server ] || exec "$@"

if [ "$(id -u)" = 0 ]; then
  chown -R redis .
  exec gosu redis "$0" "$@"
fi
exec "$@" --protected-mode no
