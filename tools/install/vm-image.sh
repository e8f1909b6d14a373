#!/usr/bin/env bash
# Usage: vm-image.sh DIRECTORY PACKAGE...
# Builds the Debian 13 server of test/support/vm-lab.ts in an existing directory, from the mirror that apt already uses:
# its disk, kernel and initrd, root's SSH key, and a known_hosts file.
set -euo pipefail

image=$(realpath "${1:?usage: vm-image.sh DIRECTORY PACKAGE...}")
shift
root=$image/root
subnet=203.0.113
packages=(
  linux-image-cloud-amd64 initramfs-tools zstd e2fsprogs linux-sysctl-defaults
  systemd-sysv systemd-resolved udev dbus libpam-systemd openssh-server sudo procps curl ca-certificates
  apparmor ufw docker.io docker-cli "$@"
)
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)

# apt reads it as its own user.
chmod 755 "$image"
apt-config dump Acquire | grep -iE '::(Check-[a-z-]+|Proxy) ' >"$image/apt.conf" || [ $? = 1 ]
# No mount or process outlives these namespaces, even after an interrupt.
unshare --mount --pid --fork --kill-child --mount-proc mmdebstrap --variant=minbase --include="${packages[*]}" \
  --aptopt="$image/apt.conf" --dpkgopt=force-unsafe-io trixie "$root" "deb $mirror trixie main"

# All machines boot the same disk, and the MAC address selects the IP address.
for number in {1..9}; do
  cat >"$root/etc/systemd/network/10-h$number.network" <<END
[Match]
MACAddress=52:54:00:00:00:0$number
[Network]
Address=$subnet.$number/24
Gateway=$subnet.254
DNS=$subnet.254
IPv6AcceptRA=no
END
done
echo '127.0.0.1 localhost' >"$root/etc/hosts"
echo '/dev/vda / ext4 errors=remount-ro 0 1' >"$root/etc/fstab"
rm -f "$root/etc/hostname" "$root/var/lib/dbus/machine-id"
: >"$root/etc/machine-id"
ln -sf ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
chroot "$root" systemctl --quiet enable systemd-networkd systemd-resolved

# The server contacts no mirror and no public resolver.
printf '[Resolve]\nFallbackDNS=\nLLMNR=no\nMulticastDNS=no\n' >"$root/etc/systemd/resolved.conf"
rm -f "$root"/etc/apt/{sources.list,apt.conf.d/99mmdebstrap}
chroot "$root" systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer serial-getty@ttyS0.service
# The first boot need not rebuild systemd's caches.
touch "$root/etc/.updated" "$root/var/.updated"

ssh-keygen -q -t ed25519 -N '' -C lab -f "$image/key"
install -D -m 600 "$image/key.pub" "$root/root/.ssh/authorized_keys"
echo "$subnet.* $(cut -d' ' -f1,2 "$root/etc/ssh/ssh_host_ed25519_key.pub")" >"$image/known_hosts"

cp "$root"/boot/vmlinuz-* "$image/kernel"
cp "$root"/boot/initrd.img-* "$image/initrd"
mke2fs -q -F -t ext4 -E lazy_itable_init=0 -d "$root" "$image/disk" 12G
rm -r "$root" "$image/apt.conf"
