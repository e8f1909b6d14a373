#!/bin/sh
# Boots a bootstrapped Debian with its own units, in new mount, PID, UTS and cgroup namespaces: debian-host.sh NAME ROOT PUBLIC_KEY DISK
# ROOT is not changed. What the host writes goes to the directory DISK, and is there again at its next boot.
set -eu
name=$1 base=$2 key=$3 disk=$4
mount -t tmpfs -o mode=755 tmpfs /run
. "$(dirname "$0")/isolate-host.sh"

cd "$disk"
mkdir -p upper work root docker containerd
mount -t overlay -o "lowerdir=$base,upperdir=$disk/upper,workdir=$disk/work" overlay root
cd root
# Docker cannot keep its own overlays on an overlay.
for directory in docker containerd; do mount --mkdir --bind "../$directory" "var/lib/$directory"; done
for directory in proc sys dev run; do mount --rbind /$directory $directory; done
cat /proc/sys/kernel/random/uuid > run/boot_id
mount --bind run/boot_id proc/sys/kernel/random/boot_id
mkdir -p old
pivot_root . old
cd /
umount --lazy /old
mount --make-rshared /

echo "$name" > /etc/hostname
echo "127.0.0.1 localhost $name" > /etc/hosts
mkdir -p /var/lib/home/root
mkdir -p /home/admin/.ssh
[ -e /home/admin/.ssh/authorized_keys ] || echo "$key" > /home/admin/.ssh/authorized_keys
chown -R admin: /home/admin/.ssh
printf '[Journal]\nReadKMsg=no\nAudit=\n' > /etc/systemd/journald.conf
# These would use the real machine's kernel or devices, look for a cloud provider, or run apt at a random time.
cd /etc/systemd
mkdir -p system-generators
for generator in ssh imds gpt-auto; do ln -sf /dev/null system-generators/systemd-$generator-generator; done
for unit in console-getty.service getty-static.service apt-daily.timer apt-daily-upgrade.timer fstrim.timer \
  systemd-binfmt.service proc-sys-fs-binfmt_misc.automount systemd-modules-load.service systemd-journald-audit.socket \
  sys-kernel-debug.mount sys-kernel-tracing.mount sys-kernel-config.mount dev-hugepages.mount sys-fs-fuse-connections.mount \
  systemd-pstore.service systemd-random-seed.service systemd-remount-fs.service; do
  ln -sf /dev/null system/$unit
done
cd /
exec env -i container=skein-test /usr/lib/systemd/systemd --unit=multi-user.target --show-status=no --log-target=journal
