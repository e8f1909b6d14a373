#!/bin/sh
# Starts as root, takes ownership of the data directory, and initializes it only if it is empty.
# Reads POSTGRES_PASSWORD (or POSTGRES_PASSWORD_FILE), POSTGRES_USER and POSTGRES_DB.
set -e
case $1 in -*) set -- postgres "$@" ;; esac
[ "$1" = postgres ] || exec "$@"

if [ "$(id -u)" = 0 ]; then
  mkdir -p "$PGDATA"
  chown -R postgres "$PGDATA"
  chmod 700 "$PGDATA"
  exec gosu postgres "$0" "$@"
fi

if [ ! -s "$PGDATA/PG_VERSION" ]; then
  # As in the public image since 18, an older version's data or mount does not lead to an empty database.
  if [ "$PGDATA" = "/var/lib/postgresql/$PG_MAJOR/docker" ] && {
    find /var/lib/postgresql -maxdepth 3 -name PG_VERSION | grep . ||
      grep ' /var/lib/postgresql/data ' /proc/self/mountinfo
  } >&2; then
    echo 'Error: in 18+, place a single mount at /var/lib/postgresql, without the data of another version' >&2
    exit 1
  fi
  [ -z "$POSTGRES_PASSWORD_FILE" ] || POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
  user=${POSTGRES_USER:-postgres}
  database=${POSTGRES_DB:-$user}
  echo "${POSTGRES_PASSWORD:?set POSTGRES_PASSWORD or POSTGRES_PASSWORD_FILE}" >/tmp/password
  initdb --no-sync --locale=C --encoding=UTF8 --auth=trust --username="$user" --pwfile=/tmp/password
  rm /tmp/password
  echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
  # As in the public image, a temporary server runs on the Unix socket only. A health check that uses
  # the socket therefore passes before clients can connect.
  pg_ctl --wait --options="-c listen_addresses=''" start
  [ "$database" = postgres ] || createdb --username="$user" "$database"
  pg_ctl --wait --mode=fast stop
fi
exec "$@"
