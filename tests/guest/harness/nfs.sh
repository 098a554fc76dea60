#!/usr/bin/env bash
# Runs in the guest. Makes it an NFS 4.2 server with two clients: itself, and the host "second" in
# namespaces of its own, which gives that client its own caches. "on-second COMMAND…" runs there.
#
#   /srv/homes   mounted at /nfs on both
#   /srv/data    automounted at /data/p (an indirect map) and at /direct (a direct one)
#   /srv/tools   mounted at /tools on both, but exported read-only to the second host
set -euo pipefail
SERVER=10.0.3.1
# This rule starts a program for each attempt to mount, which costs the guest much of its cpu.
rm /usr/lib/udev/rules.d/*-nfs.rules
modprobe -a veth autofs4 nfsd nfsv4

ip netns add second
ip link add lan type veth peer name lan netns second
ip address add $SERVER/24 dev lan
ip link set lan up
ip -n second address add 10.0.3.2/24 dev lan
ip -n second link set lan up
ip -n second link set lo up

install -d -o anna /srv/{homes,data,data/q,tools}
mkdir -p /nfs /tools /etc/exports.d
printf '[nfsd]\ngrace-time=10\nlease-time=10\nvers3=n\n' >/etc/nfs.conf
cat >/etc/exports <<END
/srv/homes 10.0.3.0/24(rw,no_subtree_check,fsid=1)
/srv/tools $SERVER(rw,no_subtree_check,fsid=2) 10.0.3.2(ro,no_subtree_check,fsid=2)
END
echo '/srv/data 10.0.3.0/24(rw,no_subtree_check,fsid=3)' >/etc/exports.d/data.exports
systemctl start nfs-server

printf '%s\n' '/data /etc/auto.data' '/- /etc/auto.direct' >/etc/auto.master
# The server is on this machine, but a bind mount must not stand in for NFS.
echo "p -nobind,vers=4.2 $SERVER:/srv/data" >/etc/auto.data
echo "/direct -nobind,vers=4.2 $SERVER:/srv/data" >/etc/auto.direct

tr -d - </proc/sys/kernel/random/uuid >/etc/second-machine-id
setsid --fork nsenter --net=/run/netns/second unshare --mount --uts sh -ec \
  'hostname second; mount --bind /etc/second-machine-id /etc/machine-id
  echo $$ >/run/second.pid; exec sleep infinity' &>/dev/null </dev/null
until [ -s /run/second.pid ]; do sleep 0.2; done
printf '#!/bin/sh\nexec nsenter -t %s --net --mount --uts "$@"\n' "$(cat /run/second.pid)" \
  >/usr/local/bin/on-second
chmod +x /usr/local/bin/on-second

for host in env on-second; do
  $host mount -o vers=4.2 $SERVER:/srv/homes /nfs
  $host mount -o vers=4.2 $SERVER:/srv/tools /tools
  $host automount --dont-check-daemon --pid-file /run/automount-$host.pid
done
