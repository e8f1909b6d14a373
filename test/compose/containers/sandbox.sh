#!/bin/sh
# Boots a host for untrusted Compose files, in new namespaces of every kind: sandbox.sh ENGINE_DIRECTORY SKEIN DIRECTORY...
# Its root is in memory. Of this machine it sees only /usr and the directories, read-only, and it has no link to any network.
set -eu
engine=$1 skein=$2 here=$(dirname "$0") root=/run/root
shift 2
mount -t tmpfs -o mode=755 tmpfs /run
. "$here/../../support/isolate-host.sh"
[ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
# The engine drops the limits for which it finds no controller at its start. The stand-in runtime applies none.
echo cpu io memory pids > /run/controllers
mount --bind /run/controllers /sys/fs/cgroup/cgroup.controllers

# Projects often mount /lib/modules, which the engine cannot create in a read-only /usr.
mkdir -p $root /run/layer/lib/modules
mount -t tmpfs -o mode=755,size=2g tmpfs $root
cd $root
mkdir -p dev etc proc root run sys tmp var/lib var/log old stand-in/bin stand-in/root/dev stand-in/root/proc
# Unlike a bind mount, an overlay does not lead to the sockets in a directory.
for directory in /usr /etc/alternatives "$@"; do
  mkdir -p ".$directory"
  mount -t overlay -o "ro,lowerdir=$directory:/run/layer" overlay ".$directory"
done
for name in bin sbin lib lib64; do ln -s usr/$name $name; done
for name in dev proc sys; do mount --rbind /$name $name; done
ln -s ../run var/run
echo 'root:x:0:0::/root:/bin/sh' > etc/passwd
echo 'root:x:0:' > etc/group
echo '127.0.0.1 localhost sandbox' > etc/hosts
echo 'nameserver 10.64.0.1' > etc/resolv.conf
printf '[safe]\nbareRepository = explicit\n' > etc/gitconfig
touch etc/localtime etc/timezone

cp /bin/busybox stand-in/root/
ln -s "$(PATH=$engine:$PATH; command -v runc)" stand-in/real-runc
install "$here/runtime.sh" stand-in/bin/runc
printf '#!/bin/sh\nexec %s "$@"\n' "$skein" > stand-in/bin/skein
# A deploy through SSH sends the project's files. This one logs in to the same host.
cat > stand-in/bin/ssh <<'END'
#!/bin/sh
case $1 in -G | -O) exit ;; esac
for command; do :; done
exec sh -c "$command"
END
chmod +x stand-in/bin/*
mount --bind -o ro stand-in stand-in

pivot_root . old
umount --lazy /old
mount --make-rshared /
hostname sandbox
ip link set lo up
ip link add eth0 type bridge
ip address add 10.64.0.1/24 dev eth0
ip link set eth0 up

PATH=/stand-in/bin:$engine:$PATH
# The usual address pool would take subnets that other projects name.
setsid dockerd --storage-driver=overlay2 --exec-opt=native.cgroupdriver=cgroupfs \
  --default-address-pool=base=100.64.0.0/16,size=24 > /var/log/docker.log 2>&1 &
until curl -sf --unix-socket /run/docker.sock http://engine/_ping; do sleep 0.5; done
umount /sys/fs/cgroup/cgroup.controllers
setsid skein manager --listen-remote-api 10.64.0.1:2377 --listen-control-api /run/skein.sock --executor docker > /var/log/skein.log 2>&1 &
wait
