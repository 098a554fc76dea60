#!/bin/sh
# The first process of a kernel of our own (elsewhere.test.ts), in a directory that has `node` and run-cases.ts as `cases.mjs`.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
cd "$(dirname "$0")"
groups=/sys/fs/cgroup
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 $groups
# The directory lies below /tmp.
mount --bind . /mnt
cd /mnt
mount -t tmpfs tmpfs /tmp

# Root, in a session that others share.
mkdir $groups/session
echo 0 >$groups/session/cgroup.procs
./node cases.mjs </dev/null 2>&1 | cat

# A user with a group of his own, as systemd's Delegate=yes gives it.
mkdir $groups/given
chown 65534 $groups/given $groups/given/cgroup.procs $groups/given/cgroup.subtree_control
echo 0 >$groups/given/cgroup.procs
setpriv --reuid=65534 --regid=65534 --clear-groups ./node cases.mjs 'above its memory|when the end is told' </dev/null 2>&1 | cat

echo "groups left: $(find $groups -name 'mesozoo-*' | wc -l)"
busybox poweroff -f
