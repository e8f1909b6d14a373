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

# TAG CONFIG: writes the archive of $image, with $root as its only layer and this JSON as its settings.
pack() {
  local archive=$work/$image.archive digest
  mkdir "$archive"
  tar -C "$root" --numeric-owner -cf "$archive/layer.tar" .
  digest=$(sha256sum "$archive/layer.tar" | cut -d' ' -f1)
  printf '{"os":"linux","architecture":"%s","created":"%s","config":%s,"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
    "$(dpkg --print-architecture)" "$(date -u +%FT%TZ)" "$2" "$digest" >"$archive/config.json"
  printf '[{"Config":"config.json","RepoTags":["%s"],"Layers":["layer.tar"]}]' "$1" >"$archive/manifest.json"
  tar -C "$archive" -cf "$out/$image.tar" manifest.json config.json layer.tar
}

build_postgres() {
  local version
  version=$(apt-cache depends postgresql | sed -n 's/.*Depends: postgresql-\([0-9]*\)$/\1/p')
  unpack "postgresql-$version" "postgresql-client-$version" tzdata gosu
  add_user postgres 70 /var/lib/postgresql /var/lib/postgresql/data /run/postgresql
  printf "listen_addresses = '*'\njit = off\n" >>"$root/usr/share/postgresql/$version/postgresql.conf.sample"
  install "$here/postgres-entrypoint.sh" "$root/usr/local/bin/docker-entrypoint.sh"
  pack postgres:15-alpine '{
    "Env": ["PATH=/usr/local/bin:/usr/lib/postgresql/'"$version"'/bin:/usr/sbin:/usr/bin", "PGDATA=/var/lib/postgresql/data"],
    "Volumes": {"/var/lib/postgresql/data": {}}, "ExposedPorts": {"5432/tcp": {}}, "StopSignal": "SIGINT",
    "Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["postgres"]
  }'
}

build_redis() {
  unpack redis-server redis-tools gosu
  add_user redis 999 /data
  install "$here/redis-entrypoint.sh" "$root/usr/local/bin/docker-entrypoint.sh"
  pack redis:7-alpine '{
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
  "build_$image"
done
