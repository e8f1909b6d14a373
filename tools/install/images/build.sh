#!/usr/bin/env bash
# Usage: build.sh DIRECTORY NODE
# Builds stand-ins for the public images postgres, redis, nginx and node without a registry. For each it
# writes NAME.tar, an archive for `docker load` that carries the public image's name.
#
# The programs come from Debian's packages, except Node, which is the binary NODE. Users, paths, entry
# points and variables follow the documentation of the Alpine variants, which also use busybox.
# Needs root and current package lists. Nothing is installed on this host.
set -euo pipefail

out=$(realpath "${1:?usage: build.sh DIRECTORY NODE}")
node_binary=${2:?usage: build.sh DIRECTORY NODE}
here=$(dirname "$(realpath "$0")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/debs"
umask 022

# PACKAGE...: prints these packages and their libraries, except LLVM, which Postgres needs only for JIT.
with_libraries() {
  printf '%s\n' "$@"
  apt-get -s -o Dir::State::status=/dev/null --no-install-recommends install "$@" |
    awk '$1 == "Inst" && $2 ~ /^(lib|zlib)/ && $2 !~ /llvm|libz3|perl|-bin$|^libpam-|^libc-l10n/ { print $2 }'
}

# PACKAGE...: unpacks them into $root, with busybox and the files that every program expects.
unpack() {
  local packages name
  mapfile -t packages < <(with_libraries busybox "$@" | sort -u)
  (cd "$work/debs" && apt-get -qq -o APT::Sandbox::User=root -o Acquire::Retries=3 download "${packages[@]}")
  mkdir -p "$root"/{usr/{bin,sbin,lib,lib64,local/bin},etc,run,root,var/log}
  mkdir -m 1777 "$root/tmp"
  for name in bin sbin lib lib64; do ln -s "usr/$name" "$root/$name"; done
  ln -s ../run "$root/var/run"
  for name in "${packages[@]}"; do
    dpkg-deb --fsys-tarfile "$work/debs/${name}_"*.deb |
      tar -x --keep-directory-symlink -C "$root" --exclude=./usr/share/{doc,man,locale} --exclude={bitcode,gconv}
  done
  for name in $(chroot "$root" /bin/busybox --list); do
    [ -e "$root/bin/$name" ] || ln -s busybox "$root/bin/$name"
  done
  printf 'root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n' >"$root/etc/passwd"
  printf 'root:x:0:\nnogroup:x:65534:\n' >"$root/etc/group"
}

# NAME ID HOME [DIRECTORY...]: adds a user and its group, which own these directories.
add_user() {
  local directory
  echo "$1:x:$2:$2::$3:/bin/sh" >>"$root/etc/passwd"
  echo "$1:x:$2:" >>"$root/etc/group"
  for directory in "${@:3}"; do install -d -o "$2" -g "$2" "$root$directory"; done
}

# NAME: writes $root as a layer in the archive of $image.
add_layer() {
  tar -C "$root" --numeric-owner -cf "$archive/$1" .
}

# FILE TAG CONFIG LAYER...: adds an image to that archive, with this JSON in FILE as its settings.
add_image() {
  local digests
  digests=$(cd "$archive" && sha256sum "${@:4}" | sed 's/ .*/"/; s/^/"sha256:/' | paste -sd,)
  printf '{"os":"linux","architecture":"%s","created":"%s","config":%s,"rootfs":{"type":"layers","diff_ids":[%s]}}' \
    "$(dpkg --print-architecture)" "$(date -u +%FT%TZ)" "$3" "$digests" >"$archive/$1"
  printf '{"Config":"%s","RepoTags":["%s"],"Layers":[%s]}\n' "$1" "$2" "$(printf '"%s"\n' "${@:4}" | paste -sd,)" >>"$archive.entries"
}

# TAG CONFIG: adds an image that has $root as its only layer.
pack() {
  add_layer layer.tar
  add_image config.json "$1" "$2" layer.tar
}

# PROGRAM_VERSION MAJOR VOLUME PGDATA
postgres_config() {
  echo '{
    "Env": ["PATH=/usr/local/bin:/usr/lib/postgresql/'"$1"'/bin:/usr/sbin:/usr/bin", "PG_MAJOR='"$2"'", "PGDATA='"$4"'"],
    "Volumes": {"'"$3"'": {}}, "ExposedPorts": {"5432/tcp": {}}, "StopSignal": "SIGINT",
    "Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["postgres"]
  }'
}

# The public image moved its VOLUME and its data in version 18. Both layouts get a stand-in, with the same program.
build_postgres() {
  local version home=/var/lib/postgresql
  version=$(apt-cache depends postgresql | sed -n 's/.*Depends: postgresql-\([0-9]*\)$/\1/p')
  unpack "postgresql-$version" "postgresql-client-$version" tzdata gosu
  add_user postgres 70 $home /run/postgresql
  chmod 1777 "$root$home"
  printf "listen_addresses = '*'\njit = off\n" >>"$root/usr/share/postgresql/$version/postgresql.conf.sample"
  install "$here/postgres-entrypoint.sh" "$root/usr/local/bin/docker-entrypoint.sh"
  pack postgres:18-alpine "$(postgres_config "$version" 18 $home $home/18/docker)"

  root=$work/postgres-data
  install -d -o 70 -g 70 -m 1777 "$root$home" "$root$home/data"
  add_layer data.tar
  add_image older.json postgres:15-alpine "$(postgres_config "$version" 15 $home/data $home/data)" layer.tar data.tar
}

# The public image has had no VOLUME since 8.6.
build_redis() {
  unpack redis-server redis-tools gosu
  add_user redis 999 /data
  install "$here/redis-entrypoint.sh" "$root/usr/local/bin/docker-entrypoint.sh"
  pack redis:8-alpine '{
    "WorkingDir": "/data", "ExposedPorts": {"6379/tcp": {}},
    "Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["redis-server"]
  }'
}

build_nginx() {
  unpack nginx nginx-common
  add_user nginx 101 /var/lib/nginx
  install -m 644 "$here/nginx.conf" "$root/etc/nginx/nginx.conf"
  echo 'server { listen 80; root /usr/share/nginx/html; }' >"$root/etc/nginx/conf.d/default.conf"
  pack nginx:stable-alpine '{
    "ExposedPorts": {"80/tcp": {}}, "StopSignal": "SIGQUIT", "Cmd": ["nginx", "-g", "daemon off;"]
  }'
}

build_node() {
  unpack libstdc++6 libatomic1
  add_user node 1000 /home/node
  install "$node_binary" "$root/usr/local/bin/node"
  pack node:26-alpine '{"Cmd": ["node"]}'
}

for image in postgres redis nginx node; do
  root=$work/$image
  archive=$work/$image.archive
  mkdir "$archive"
  "build_$image"
  echo "[$(paste -sd, "$archive.entries")]" >"$archive/manifest.json"
  (cd "$archive" && tar -cf "$out/$image.tar" -- *)
done
