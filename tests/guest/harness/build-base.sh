#!/usr/bin/env bash
# build-base.sh DIRECTORY: builds the guest's system disk ("base") and its SSH key ("key") there.
# The digest of this file names the cached result, so every change builds the disk again.
set -euo pipefail
cd "$1"
packages=systemd-sysv,udev,dbus,dbus-user-session,libpam-systemd,polkitd,openssh-server
packages+=,procps,iproute2,curl,libstdc++6,libatomic1
# For examples/stack/.
packages+=,postgresql-15,redis-server,python3
# For nfs.guest.test.ts.
packages+=,kmod,nfs-kernel-server,autofs
mmdebstrap --quiet --variant=minbase --include="$packages" --dpkgopt=force-unsafe-io \
  --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
  bookworm root

ssh-keygen -q -t ed25519 -N '' -C guest -f key
chroot root useradd --create-home --uid 1000 --shell /bin/bash anna
install -D -m 644 key.pub root/etc/ssh/guest_keys
echo 'AuthorizedKeysFile /etc/ssh/guest_keys' >root/etc/ssh/sshd_config.d/guest.conf

echo guest >root/etc/hostname
printf '127.0.0.1 localhost\n127.0.1.1 guest\n' >root/etc/hosts
: >root/etc/resolv.conf
printf '[Match]\nName=e*\n[Network]\nAddress=10.0.2.15/24\nLinkLocalAddressing=no\n' \
  >root/etc/systemd/network/guest.network
chroot root systemctl --quiet enable systemd-networkd
# These cost time at each boot or login, or start when a test sets the clock.
chroot root systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer \
  e2scrub_all.timer e2scrub_reap.service fstrim.timer getty.target \
  postgresql.service postgresql@.service redis-server.service
chroot root systemctl --quiet disable nfs-server.service nfs-client.target nfs-blkmap.service \
  rpcbind.service rpcbind.socket autofs.service
rm -f root/etc/update-motd.d/*

# The second disk holds the checkout, Node and npm.
mkdir -p root/opt
echo '/dev/ubdb /opt ext4 noatime 0 0' >root/etc/fstab
ln -s /opt/mesozoo/cli/mesozoo root/usr/local/bin/mesozoo
ln -s /opt/node/bin/node root/usr/local/bin/node
ln -s /opt/node/npm/bin/npm-cli.js root/usr/local/bin/npm
echo 'MESOZOO_CPUS=4' >root/etc/environment

mke2fs -q -t ext4 -d root base 4G
rm -rf root
