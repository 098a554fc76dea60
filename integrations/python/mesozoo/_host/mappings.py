"""Gives each call a private copy of a blob. A large one is copied only where it is written to.

A new mapping costs a page fault for every few pages that the call reads, which can take longer than
the call. So the next call gets the same mapping, if nothing refers to it and nothing has written to
it.
"""

import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

# A mapping holds a descriptor, so smaller blobs are copied.
_MAPPED_BYTES = 1024 * 1024
_KEPT_MAX = 16
# Of the last byte of a page's entry in /proc/self/pagemap: the page is in memory or swapped, and it
# is the file's.
_EXISTS, _IS_OF_FILE = 0xC0, 0x20

# By place: the mapping, its address, and a weak reference to the object through which it is used.
_kept: dict[tuple[str, int, int], tuple[Any, int, Any]] = {}


def read_private(path: str, offset: int, size: int) -> memoryview:
    if size < _MAPPED_BYTES:
        with open(path, "rb") as file:
            return memoryview(bytearray(os.pread(file.fileno(), size, offset)))
    import mmap
    import weakref

    gap = offset % mmap.PAGESIZE
    mapped, address, user = _kept.pop((path, offset, size), (None, 0, None))
    if mapped is None or user() is not None or _is_written(address, gap + size, mmap.PAGESIZE):
        with open(path, "rb") as file:
            start = offset - gap
            mapped = mmap.mmap(file.fileno(), gap + size, access=mmap.ACCESS_COPY, offset=start)
    try:
        import ctypes
    except ImportError:  # Python can be built without it.
        return memoryview(mapped)[gap:]
    # Every view and array keeps this object alive.
    exporter = (ctypes.c_ubyte * len(mapped)).from_buffer(mapped)
    _kept[path, offset, size] = (mapped, ctypes.addressof(exporter), weakref.ref(exporter))
    if len(_kept) > _KEPT_MAX:
        del _kept[next(iter(_kept))]
    return memoryview(exporter).cast("B")[gap:]


def forget_mappings(path: str) -> None:
    for place in [place for place in _kept if place[0] == path]:
        del _kept[place]


def _is_written(address: int, size: int, page_bytes: int) -> bool:
    """True if in doubt."""
    count = -(-size // page_bytes)
    try:
        with open("/proc/self/pagemap", "rb", buffering=0) as file:
            entries = os.pread(file.fileno(), 8 * count, 8 * (address // page_bytes))
    except OSError:
        return True
    flags = set(entries[7 if sys.byteorder == "little" else 0 :: 8])
    is_known = len(entries) == 8 * count and any(flag & _IS_OF_FILE for flag in flags)
    return not is_known or any(flag & _EXISTS and not flag & _IS_OF_FILE for flag in flags)
