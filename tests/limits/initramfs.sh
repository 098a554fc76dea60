#!/bin/sh
# initramfs.sh INIT: builds `vmlinuz` and `initramfs` in the current directory, for QEMU (kernel.ts). Debian's kernel is only
# unpacked, not installed.
set -eu
modules='virtio_ring virtio virtio_pci_modern_dev virtio_pci_legacy_dev virtio_pci netfs fscache 9pnet 9pnet_virtio 9p'
apt-get download -qq "$(apt-cache depends linux-image-amd64 | awk '/Depends: linux-image/ { print $2; exit }')"
dpkg-deb -x linux-image-*.deb kernel
mv kernel/boot/vmlinuz-* vmlinuz
mkdir -p first/host
cp /bin/busybox first/
for module in $modules; do find kernel -name "$module.ko" -exec cp {} first/ \; ; done
cat >first/init <<END
#!/busybox sh
for module in $modules; do /busybox insmod /\$module.ko; done
/busybox mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 host /host
/busybox mount -t devtmpfs dev /host/dev
exec /busybox switch_root /host $1
END
chmod +x first/init
(cd first && find . | busybox cpio -o -H newc) >initramfs
