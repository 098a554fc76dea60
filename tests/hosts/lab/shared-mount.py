"""Serves a directory as an NFS client with root_squash and without caches sees it.

Usage: shared-mount.py EXPORT MOUNT_POINT. SIGSTOP makes it a hard mount whose server is away:
callers block, and SIGKILL ends them. Locks apply to one host only.
"""
import errno
import os
import sys

from fusepy import FUSE, Operations, fuse_get_context

NOBODY = 65534


class SharedMount(Operations):
    use_ns = True

    def __call__(self, operation, *args):
        uid, gid, _ = fuse_get_context()
        os.setegid(gid or NOBODY)
        os.seteuid(uid or NOBODY)
        try:
            return super().__call__(operation, *args)
        finally:
            os.seteuid(0)

    def init(self, path):
        # From here on, a path of the mount is a path of this process.
        os.seteuid(0)
        os.chroot(sys.argv[1])

    def access(self, path, mode):
        return 0 if os.access(path, mode, effective_ids=True) else -errno.EACCES

    def getattr(self, path, info=None):
        stat = os.fstat(info.fh) if info else os.lstat(path)
        fields = 'st_ino st_mode st_nlink st_uid st_gid st_size st_blocks'.split()
        times = {name: getattr(stat, f'{name}_ns') for name in ('st_atime', 'st_mtime', 'st_ctime')}
        return {name: getattr(stat, name) for name in fields} | times

    def statfs(self, path):
        stat = os.statvfs('/')
        return {name: getattr(stat, name) for name in dir(stat) if name.startswith('f_')}

    def opendir(self, path):
        os.close(os.open(path, os.O_DIRECTORY))
        return 0

    def readdir(self, path, handle):
        inodes = [(name, os.lstat(f'{path}/{name}').st_ino) for name in ('.', '..')]
        inodes += [(entry.name, entry.inode()) for entry in os.scandir(path)]
        return [(name, {'st_ino': inode}, 0) for name, inode in inodes]

    def open(self, path, info):
        info.fh = os.open(path, info.flags)
        return 0

    def create(self, path, mode, info):
        info.fh = os.open(path, info.flags, mode)
        return 0

    def read(self, path, size, offset, info):
        return os.pread(info.fh, size, offset)

    def write(self, path, data, offset, info):
        return os.pwrite(info.fh, data, offset)

    def truncate(self, path, length, info=None):
        os.truncate(info.fh if info else path, length)

    def release(self, path, info):
        os.close(info.fh)

    def utimens(self, path, times):
        os.utime(path, ns=times, follow_symlinks=False)

    def link(self, path, target):
        os.link(target, path)

    def symlink(self, path, target):
        os.symlink(target, path)

    chmod = os.chmod
    chown = os.lchown
    mkdir = os.mkdir
    mknod = os.mknod
    readlink = os.readlink
    rename = os.rename
    rmdir = os.rmdir
    unlink = os.unlink
    # Not even SIGKILL would end the wait for a flush.
    flush = None
    getxattr = None
    ioctl = None


os.umask(0)
os.setgroups([])
FUSE(SharedMount(), sys.argv[2], raw_fi=True, foreground=True, nothreads=True, allow_other=True,
     nonempty=True, use_ino=True, big_writes=True, attr_timeout=0, entry_timeout=0)
