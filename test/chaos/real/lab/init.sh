#!/bin/bash
# Usage: init.sh NAME DIRECTORY
# The first process of a host. It mounts the host's file systems, prints a line, and then reaps orphans.
set -e
hostname "$1"
for directory in /run /dev/shm /var/lib; do mount -t tmpfs none $directory; done
mkdir /run/cgroup
mount --rbind /sys/fs/cgroup /run/cgroup
mount -t sysfs none /sys
mount --move /run/cgroup /sys/fs/cgroup
cat /proc/sys/kernel/random/uuid >/run/boot_id
mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
for disk in skein docker; do
  mkdir /var/lib/$disk
  # A loop file keeps every write that has reached it, so the real disk need not be flushed.
  mount -o loop,nobarrier,noinit_itable "$2/$disk.ext4" /var/lib/$disk
done
mount --make-rshared /
echo up
while :; do sleep 3600 & wait; done
