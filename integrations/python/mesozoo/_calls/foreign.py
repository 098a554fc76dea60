"""Pickles, or refuses, objects that stand for something outside this process or in a library."""

import io
import os
import sys
from functools import partial
from types import BuiltinMethodType, MethodType
from typing import Any

from .._host import rebuilding
from .modules import is_own_module

# By module: the generator that its functions use.
_GENERATORS = {"random": "_inst", "numpy.random.mtrand": "_rand"}
_LOCAL_MODULES = tuple(
    f"multiprocessing.{name}"
    for name in ("connection", "heap", "managers", "queues", "sharedctypes", "synchronize")
)


def reduce_foreign(obj: Any, shares_files: bool) -> Any:
    """Returns None for any other object."""
    kind: Any = type(obj)
    if kind is MethodType or kind is BuiltinMethodType:
        # `random.randint` is the method of a hidden object, of which each process has its own.
        module = type(obj.__self__).__module__
        name = getattr(obj, "__name__", "")
        found = getattr(sys.modules.get(module), "__dict__", {}).get(name)
        if found is obj and module != "__main__" and not is_own_module(module):
            return rebuilding.find_definition, (module, name)
        return None
    module = kind.__module__
    if module in _GENERATORS and getattr(sys.modules[module], _GENERATORS[module]) is obj:
        return rebuilding.find_definition, (module, _GENERATORS[module])
    if obj is os.environ:
        return rebuilding.find_definition, ("os", "environ")
    if module == "multiprocessing.shared_memory" and kind.__name__ == "SharedMemory":
        # A process that tracks it removes it at its exit.
        return partial(kind, track=False), (obj.name,)
    if module in _LOCAL_MODULES or _is_shared_ctype(obj):
        problem = f"a {kind.__name__} of multiprocessing works only among the processes of one pool"
        raise TypeError(f"{problem}: return the values, or use a file")
    if shares_files and module == "numpy":
        return _reduce_memmap(obj)
    return None


def is_open_file(obj: object) -> bool:
    return type(obj) is io.TextIOWrapper and obj not in (sys.stdout, sys.stderr)


def _is_shared_ctype(obj: Any) -> bool:
    if type(type(obj)).__module__ != "_ctypes":
        return False
    return type(getattr(obj, "_wrapper", None)).__module__ == "multiprocessing.heap"


def _reduce_memmap(array: Any) -> Any:
    """For a view of a writable memmap, whose writes must reach the file."""
    numpy = sys.modules["numpy"]
    if not isinstance(array, numpy.ndarray) or not array.size or not array.flags.writeable:
        return None
    whole = array
    while isinstance(whole.base, numpy.ndarray):
        whole = whole.base
    if not isinstance(whole, numpy.memmap) or whole.mode not in ("r+", "w+"):
        return None
    if whole.filename is None or not os.path.exists(path := os.fspath(whole.filename)):
        raise TypeError("a call cannot write to a memmap whose file has no name: keep the file")
    offset = whole.offset + array.ctypes.data - whole.ctypes.data
    layout = dict(shape=array.shape, dtype=array.dtype, offset=offset, strides=array.strides)
    is_memmap = isinstance(array, numpy.memmap)
    return rebuilding.open_memmap, (path, rebuilding.identify_file(path), layout, is_memmap)
