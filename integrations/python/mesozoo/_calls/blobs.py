"""Large byte strings, which travel apart from the pickles that use them, and so only once.

A program may change an array between two submissions, so identity says nothing. We compare the
bytes with those of earlier blobs instead, which is several times as fast as a hash.
"""

import itertools
import threading
import weakref
from collections.abc import Sequence

LARGE_BYTES = 64 * 1024
_SAMPLES = 256
# Arrays that differ in few places have the same samples, so only the latest ones are compared.
_CANDIDATES = 4
_RECENT_BYTES = 256 * 1024 * 1024

_names = itertools.count(1)
_by_samples: weakref.WeakValueDictionary[tuple[int, int, bytes], Blob]
_by_samples = weakref.WeakValueDictionary()


class Blob:
    """Immutable. Workers keep their copies for as long as this object lives."""

    __slots__ = ("__weakref__", "data", "name")

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.name = next(_names)


def intern(data: bytes | memoryview) -> Blob:
    """Returns a living blob with these bytes, or else a new one with a copy of them."""
    samples = bytes(data[:: len(data) // _SAMPLES | 1])
    keys = [(slot, len(data), samples) for slot in range(_CANDIDATES)]
    candidates = {key: _by_samples.get(key) for key in keys}
    for blob in candidates.values():
        # `==` would compare a memoryview item by item.
        if blob and (blob.data is data or blob.data.startswith(data)):
            return blob
    oldest = min(keys, key=lambda key: getattr(candidates[key], "name", 0))
    blob = _by_samples[oldest] = Blob(bytes(data))
    return blob


class RecentBlobs:
    """Keeps the blobs of the latest call alive, and some before it, for a loop of `submit`."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._blobs: dict[Blob, None] = {}
        self._bytes = 0

    def keep(self, blobs: Sequence[Blob]) -> None:
        with self._lock:
            for blob in blobs:
                if self._blobs.pop(blob, self) is self:
                    self._bytes += len(blob.data)
                self._blobs[blob] = None
            limit = _RECENT_BYTES + sum(len(blob.data) for blob in blobs)
            while self._bytes > limit:
                del self._blobs[oldest := next(iter(self._blobs))]
                self._bytes -= len(oldest.data)

    def clear(self) -> None:
        with self._lock:
            self._blobs.clear()
            self._bytes = 0
