"""Exchanges large blobs and results with the workers on this host through memory.

Such a worker opens a memfd of this process by its path in /proc. The kernel allows that only to
the same account. Whether it works, which a container or another host prevents, the worker finds
out from the name of a *probe*.
"""

import mmap
import os
import secrets
import sys
import weakref
from contextlib import suppress
from functools import cache

from .._calls.blobs import Blob
from .._host.link import STORED

# Each takes a descriptor, and smaller ones travel in a few milliseconds.
_BYTES_MIN = 8 * 1024 * 1024
_MFD_CLOEXEC = 1

_paths = weakref.WeakKeyDictionary[Blob, str]()


@cache
def create_probe() -> tuple[str, str] | None:
    """Returns a path and the target of its link, or None on a system without memfds."""
    with suppress(AttributeError, ImportError, OSError):
        path = _to_path(_create_memfd(f"mesozoo-{secrets.token_hex(16)}"))
        return path, os.readlink(path)
    return None


def publish(blob: Blob) -> str | None:
    """Returns the path of a copy that lasts as long as the blob, or None if it is to be sent."""
    if len(blob.data) >= _BYTES_MIN and blob not in _paths:
        with suppress(OSError):
            descriptor = _create_memfd("mesozoo-blob")
            weakref.finalize(blob, os.close, descriptor).atexit = False
            with open(descriptor, "wb", closefd=False) as file:
                file.write(blob.data)
            _paths[blob] = _to_path(descriptor)
    return _paths.get(blob)


class Inbox:
    """Where one worker puts large results. It is ours, so that they outlast the worker."""

    def __init__(self, descriptor: int) -> None:
        self.path = _to_path(descriptor)
        self._descriptor = descriptor
        weakref.finalize(self, os.close, descriptor).atexit = False

    @classmethod
    def create(cls) -> Inbox | None:
        with suppress(OSError):
            return cls(_create_memfd(f"mesozoo-{secrets.token_hex(16)}"))
        return None

    def map_outcome(self, pickled: memoryview) -> mmap.mmap | None:
        """Returns None if this is the pickle itself. `MADV_REMOVE` frees the memory."""
        if pickled[0] != 0:
            return None
        offset, size = STORED.unpack(pickled)
        return mmap.mmap(self._descriptor, size, offset=offset, trackfd=False)


def _create_memfd(name: str) -> int:
    """A Python that was built for an old glibc, as conda's is, lacks `os.memfd_create`."""
    if sys.platform != "linux":
        raise OSError("only Linux has memfds")
    import ctypes

    libc = ctypes.CDLL(None, use_errno=True)
    descriptor: int = libc.memfd_create(name.encode(), _MFD_CLOEXEC)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), "cannot create a memfd")
    return descriptor


def _to_path(descriptor: int) -> str:
    return f"/proc/{os.getpid()}/fd/{descriptor}"


def _forget_parent() -> None:
    create_probe.cache_clear()
    _paths.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_parent)
