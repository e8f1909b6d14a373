# Sourced by the scripts that boot a host, after they have mounted their own /run.
# As in a container, systemd can change no setting or device of the real machine.
mount -t sysfs -o ro sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount --bind /proc/sys /proc/sys
# These belong to the host's own network namespace, and Docker Engine writes them.
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
mkdir /run/dev
mount -t tmpfs -o mode=755 tmpfs /run/dev
for device in null zero random urandom tty; do cp -a /dev/$device /run/dev/; done
mkdir /run/dev/pts /run/dev/shm /run/dev/net
# For wireguard-go.
[ ! -e /dev/net/tun ] || cp -a /dev/net/tun /run/dev/net/
mount -t devpts -o newinstance,ptmxmode=666 devpts /run/dev/pts
ln -s pts/ptmx /run/dev/ptmx
ln -s null /run/dev/console
mount --move /run/dev /dev
