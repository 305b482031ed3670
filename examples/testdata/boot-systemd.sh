#!/bin/sh
# Usage: boot-systemd.sh EMPTY_DIRECTORY
#
# Becomes the systemd of a small host, with this machine's /usr and nothing else of it.
# Run it as root and as process 1, in new mount, network, IPC, UTS and cgroup namespaces.
set -eu
root=$1
units=usr/lib/systemd/system

mount --make-rprivate /
mount -t tmpfs -o mode=755 root "$root"
cd "$root"
mkdir -p usr proc sys dev run tmp root var/tmp etc/systemd/system old
chmod 1777 tmp var/tmp
ln -s usr/bin usr/sbin usr/lib usr/lib64 .
cp -a /etc/alternatives etc
cp /etc/passwd /etc/group /etc/os-release etc

# systemd must not change this machine's kernel settings.
mount --bind -o ro /usr usr
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 dev dev
cp -a /dev/null /dev/zero /dev/random /dev/urandom /dev/tty dev
mount -t tmpfs -o mode=755 local usr/local
mkdir usr/local/bin

# Of the distribution's units, only the journal starts.
mount -t tmpfs -o mode=755 generators usr/lib/systemd/system-generators
mount -t tmpfs -o mode=755 units $units
cp /$units/systemd-journald.service /$units/systemd-journald.socket $units
printf '[Journal]\nReadKMsg=no\nAudit=\n' >etc/systemd/journald.conf
for target in sysinit basic network-online shutdown; do
	echo '[Unit]' >"$units/$target.target"
done
printf '[Unit]\nWants=systemd-journald.service\n' >$units/multi-user.target

busybox ip link set lo up
pivot_root . old
umount -l old
mount --make-rshared / # as on a real host; credentials depend on it
exec env -i container=test /usr/lib/systemd/systemd --unit=multi-user.target
