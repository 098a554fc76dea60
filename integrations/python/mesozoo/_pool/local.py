"""Hands large blobs to the workers on this host through memory, which all of them then share.

Such a worker opens a memfd of this process by its path in /proc. The kernel allows that only to
the same account. Whether it works, which a container or another host prevents, the worker finds
out from the name of a *probe*.
"""

import os
import secrets
import sys
import weakref
from contextlib import suppress
from functools import cache

from .._calls.blobs import Blob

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
