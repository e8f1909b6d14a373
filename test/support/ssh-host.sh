#!/bin/sh
# Boots a host in new mount, PID, UTS and cgroup namespaces: ssh-host.sh NAME SSHD_DIRECTORY PUBLIC_KEY
# Everything that it writes stays in memory, and systemd sees no unit of the real machine.
set -eu
name=$1 sshd=$2 key=$3
mount -t tmpfs -o mode=755 tmpfs /run
overlay() {
  mkdir -p "/run/layers$1/upper" "/run/layers$1/work"
  chmod --reference="$1" "/run/layers$1/upper"
  mount -t overlay -o "lowerdir=$2,upperdir=/run/layers$1/upper,workdir=/run/layers$1/work" overlay "$1"
}
overlay /usr "$sshd/usr:/usr"
for directory in /etc /home /root /tmp; do overlay $directory $directory; done
for directory in /var/lib /var/log /etc/ssh /etc/default /etc/systemd /usr/lib/systemd/system /usr/lib/systemd/system-generators; do
  mount -t tmpfs -o mode=755 tmpfs $directory
done
chmod 755 /root
rm -f /usr/bin/skein /usr/local/bin/skein /usr/bin/docker* /usr/sbin/docker* /usr/local/bin/docker*

. "$(dirname "$0")/isolate-host.sh"

cat > /etc/passwd <<END
root:*:0:0::/var/lib/home/root:/bin/bash
admin:*:1001:1001::/var/lib/home/admin:/bin/bash
guest:*:1002:1002::/var/lib/home/guest:/bin/bash
sshd:*:100:65534::/run/sshd:/usr/sbin/nologin
END
for user in root admin guest; do install -d -o $user /var/lib/home/$user; done
echo "$name" > /etc/hostname
echo "127.0.0.1 localhost $name" > /etc/hosts
rm -f /etc/resolv.conf /etc/machine-id
printf 'admin ALL=(ALL) NOPASSWD: ALL\n' > /etc/sudoers
printf '%s required pam_permit.so\n' auth account session > /etc/pam.d/sudo
echo "$key" > /etc/ssh/authorized_keys
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/host_key
cat > /etc/ssh/sshd_config <<END
HostKey /etc/ssh/host_key
AuthorizedKeysFile /etc/ssh/authorized_keys .ssh/authorized_keys
AuthenticationMethods publickey
KexAlgorithms curve25519-sha256
END
mkdir /run/sshd

mkdir /etc/systemd/system
cd /usr/lib/systemd/system
for target in sysinit basic shutdown; do printf '[Unit]\nDefaultDependencies=no\n' > $target.target; done
printf '[Unit]\nWants=sshd.service systemd-journald.service\n' > multi-user.target
printf '[Service]\nExecStart=/usr/sbin/sshd -D\n' > sshd.service
printf '[Socket]\nListenStream=/run/systemd/journal/stdout\nListenDatagram=/run/systemd/journal/socket\nPassCredentials=yes\n' > systemd-journald.socket
printf '[Unit]\nRequires=systemd-journald.socket\nAfter=systemd-journald.socket\n[Service]\nExecStart=/usr/lib/systemd/systemd-journald\nStandardOutput=null\n' > systemd-journald.service
printf '[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=no\n' > /etc/systemd/journald.conf
cd /
exec env -i container=skein-test /usr/lib/systemd/systemd --unit=multi-user.target --show-status=no --log-target=journal
