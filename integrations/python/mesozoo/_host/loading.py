"""Unpickles what ../_calls/pickling.py has pickled."""

import io
import marshal
import pickle

from . import namespaces
from .mappings import read_private

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    # One plain pickle of a list. Or consecutive pickles with one memo: how many are no values, how
    # many are, the parts of their stream, and their out-of-band buffers. A number names a blob.
    Wire = bytes | tuple[int, int, tuple[bytes | int, ...], tuple[int, ...]]
    # Returns the path, offset and size of a blob.
    Locate = Callable[[int], tuple[str, int, int]]


class Loader:
    def __init__(self, locate: Locate) -> None:
        self._locate = locate
        # The values of `share`, by their blobs.
        self.shared: dict[int, object] = {}

    def load(self, wire: Wire, is_shared: bool = False) -> list[Any]:
        if isinstance(wire, bytes):
            values: list[Any] = pickle.loads(wire)
            return values
        skipped, count, parts, names = wire
        if len(parts) == 1 and isinstance(parts[0], bytes):
            stream: io.BufferedIOBase = io.BytesIO(parts[0])
        else:
            views = [memoryview(one) if isinstance(one, bytes) else self.read(one) for one in parts]
            stream = io.BufferedReader(Concatenation(views))
        buffers = [self.read(name).toreadonly() if is_shared else self.read(name) for name in names]
        unpickler = _Unpickler(stream, buffers=buffers)
        unpickler.loader = self
        try:
            values = [unpickler.load() for _ in range(skipped + count)][skipped:]
            # With their names, a call can pickle the script's definitions in turn, as
            # `multiprocessing.Pool` or a checkpoint does.
            if named := unpickler.load():
                namespaces.get_namespace("__main__", named)
            return values
        finally:
            # A shared value is loaded in the middle of the pickle that has its handle.
            if not is_shared:
                namespaces.restore_own()

    def load_call(self, wire: Wire) -> tuple[list[Any], dict[str, Any]]:
        keywords, *values = self.load(wire)
        if not keywords:
            return values, {}
        count = len(values) - len(keywords)
        return values[:count], dict(zip(keywords, values[count:], strict=True))

    def load_shared(self, name: int) -> object:
        if name not in self.shared:
            [self.shared[name]] = self.load(marshal.loads(self.read(name)), is_shared=True)
        return self.shared[name]

    def read(self, name: int) -> memoryview:
        return read_private(*self._locate(name))


def load_shared(name: int) -> object:
    """Pickles name this function for a handle, and `_Unpickler` takes the loader's method."""
    raise TypeError("only a call can use the handle of a shared value")


class _Unpickler(pickle.Unpickler):
    loader: Loader

    def find_class(self, module: str, name: str) -> Any:
        # This package has another name on the client.
        if module == "mesozoo._host.loading":
            return self.loader.load_shared
        if module.startswith("mesozoo._host."):
            module = module.replace("._", "_", 1)
        return super().find_class(module, name)


class Concatenation(io.RawIOBase):
    """A stream of these views, which unlike BytesIO does not copy them first."""

    def __init__(self, views: list[memoryview]) -> None:
        self._views = views[::-1]

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if not self._views:
            return 0
        view = self._views.pop()
        count = min(len(view), len(buffer))
        buffer[:count] = view[:count]
        if count < len(view):
            self._views.append(view[count:])
        return count
