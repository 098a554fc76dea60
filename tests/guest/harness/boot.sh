#!/bin/sh
# boot.sh SYSTEM-DISK OPT-DISK MEMORY-MIB CORE: runs the guest's kernel. The caller provides new
# network, mount and process namespaces, so that nothing here outlives the guest.
set -eu
ip tuntap add tap0 mode tap
ip address add 10.0.2.2/24 dev tap0
ip link set tap0 up
# The kernel keeps the guest's memory in a file.
mount -t tmpfs -o "size=$(($3 + 64))M" tmpfs /mnt
if grep -qw amx_tile /proc/cpuinfo; then
  gcc -O2 -shared -fPIC -o /mnt/pad-registers.so "$(dirname "$0")/pad-registers.c"
  export LD_PRELOAD=/mnt/pad-registers.so
fi
# On one core, because each system call is a switch between two processes of the host.
TMPDIR=/mnt taskset -c "$4" linux.uml "mem=$3M" "ubd0=$1" "ubd1=$2" root=/dev/ubda rw \
  con=null con0=null,fd:1 uml_dir=/mnt umid=guest eth0=tuntap,tap0 2>&1
