#!/bin/sh
# The init process of the test kernel (rootless-and-cgroup-v2.system.test.ts). Its directory holds `node`, and
# run-cases.ts bundled as `cases.mjs`.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
cd "$(dirname "$0")"
groups=/sys/fs/cgroup
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 $groups
# Move out of /tmp, which is about to be mounted over.
mount --bind . /mnt
cd /mnt
mount -t tmpfs tmpfs /tmp

# As root, in a cgroup that is shared with other processes.
mkdir $groups/session
echo 0 >$groups/session/cgroup.procs
./node cases.mjs </dev/null 2>&1 | cat

# As a user with a delegated cgroup, like systemd's Delegate=yes.
mkdir $groups/given
chown 65534 $groups/given $groups/given/cgroup.procs $groups/given/cgroup.subtree_control
echo 0 >$groups/given/cgroup.procs
setpriv --reuid=65534 --regid=65534 --clear-groups ./node cases.mjs 'exceeds its memory limit|before the exit is reported' </dev/null 2>&1 | cat

echo "groups left: $(find $groups -name 'mesozoo-*' | wc -l)"
busybox poweroff -f
