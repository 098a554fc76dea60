"""Pickles calls and unpickles results with cloudpickle, and corrects some of its habits.

One pickler writes the values of a call one after another. So they keep their references to each
other, and yet a large one has the same bytes in every call, and becomes a blob (blobs.py).
../_host/loading.py is the reader.
"""

import dis
import io
import marshal
import pickle
import sys
import weakref
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, lru_cache
from types import CodeType, FunctionType
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn

from .._host.loading import Concatenation, load_shared
from .._host.namespaces import get_namespace
from .blobs import LARGE_BYTES, Blob, intern

if TYPE_CHECKING:
    from .._host.loading import Wire

# The pickler's own frames are smaller, so a write of this size is one string.
_STRING_BYTES = 1024 * 1024
# A shorter pickle cannot define a class.
_PLAIN_BYTES = 64
_NUMBERS = frozenset([type(None), bool, int, float])
_SHORT_TEXT = 1024

# The classes that this process has sent.
_sent_classes: weakref.WeakSet[type] = weakref.WeakSet()


class Pickled(NamedTuple):
    wire: Wire
    # Without the blobs.
    size: int
    blobs: tuple[Blob, ...] = ()
    # The top-level modules that its functions import when they run.
    imports: frozenset[str] = frozenset()


class Shared:
    """The handle of a value that is pickled once. A call gets the value in its place."""

    def __init__(self, value: object) -> None:
        wire, _, blobs, self._imports = dump([value])
        self._blobs = (Blob(marshal.dumps(wire)), *blobs)

    def __repr__(self) -> str:
        return f"<Shared value of {sum(len(blob.data) for blob in self._blobs)} bytes>"

    def __deepcopy__(self, memo: object) -> Shared:
        return self

    def __reduce__(self) -> NoReturn:
        raise TypeError("only a mesozoo Executor or Pool can send the handle of a shared value")


def dump(values: Sequence[object], prefix: Any = None) -> Pickled:
    """`prefix` is a pickler whose values these may refer to."""
    if all(map(_is_scalar, values)):
        return Pickled(plain := pickle.dumps(values), len(plain))
    pickler = _create_pickler_class()(prefix)
    pickler.add(values)
    pickled: Pickled = pickler.finish(len(values))
    return pickled


def dump_call(args: Sequence[object], kwargs: Mapping[str, object], prefix: Any = None) -> Pickled:
    return dump([tuple(kwargs) or None, *args, *kwargs.values()], prefix)


class MapPickler:
    """Pickles the calls of a map, and a large argument that several of them have only once."""

    def __init__(self, calls: Sequence[Sequence[object]]) -> None:
        # The list keeps the arguments alive, so their ids are unique.
        self._calls = calls
        counts = Counter(id(arg) for args in calls for arg in args if not _is_scalar(arg))
        self._repeated = {key for key, count in counts.items() if count > 1}
        self._prefixes: dict[tuple[int, ...], Any] = {}

    def dump(self, args: Sequence[object]) -> Pickled:
        if not self._repeated:
            return dump_call(args, {})
        repeated = [arg for arg in args if id(arg) in self._repeated]
        if (key := tuple(map(id, repeated))) not in self._prefixes:
            pickler = _create_pickler_class()(None)
            pickler.add(repeated)
            self._prefixes[key] = pickler if pickler.stream.blobs else None
        return dump_call(args, {}, self._prefixes[key])


def _is_scalar(value: Any) -> bool:
    kind = type(value)
    return kind in _NUMBERS or ((kind is str or kind is bytes) and len(value) < _SHORT_TEXT)


class _Stream:
    """Collects what a pickler writes."""

    def __init__(self, prefix: _Stream | None) -> None:
        self.parts: list[bytes | int] = list(prefix.parts) if prefix else []
        self.buffers: list[int] = list(prefix.buffers) if prefix else []
        self.blobs: dict[Blob, None] = dict(prefix.blobs) if prefix else {}
        self._pieces: list[bytes | memoryview] = []

    def write(self, data: Any) -> None:
        piece = data if type(data) is bytes else pickle.PickleBuffer(data).raw()
        if is_string := len(piece) >= _STRING_BYTES:
            self.end_part()
        self._pieces.append(piece)
        if is_string:
            self.end_part()

    def end_part(self) -> None:
        pieces, self._pieces = self._pieces, []
        data = pieces[0] if len(pieces) == 1 else b"".join(pieces)
        if len(data) >= LARGE_BYTES:
            self.parts.append(self._add_blob(data))
        elif self.parts and isinstance(last := self.parts[-1], bytes) and len(last) < LARGE_BYTES:
            self.parts[-1] = last + data
        elif data:
            self.parts.append(bytes(data))

    def add_buffer(self, buffer: pickle.PickleBuffer) -> bool:
        """Returns whether the pickle must contain the buffer."""
        if len(view := buffer.raw()) >= LARGE_BYTES:
            self.buffers.append(self._add_blob(view))
        return len(view) < LARGE_BYTES

    def _add_blob(self, data: bytes | memoryview) -> int:
        self.blobs[blob := intern(data)] = None
        return blob.name


class _Globals(dict[str, Any]):
    """Stands for the global variables of a module whose functions are pickled by value."""


@cache
def _create_pickler_class() -> Any:
    # A program that only submits commands works without this package.
    import cloudpickle

    base: Any = cloudpickle.Pickler

    class Pickler(base):  # type: ignore[misc]
        def __init__(self, prefix: Any) -> None:
            self.stream = _Stream(prefix and prefix.stream)
            super().__init__(self.stream, 5, self.stream.add_buffer)
            self.count: int = prefix.count if prefix else 0
            self.imports: set[str] = set(prefix.imports) if prefix else set()
            # The definitions that `__main__` names.
            self.named: dict[str, object] = dict(prefix.named) if prefix else {}
            if prefix:
                self.memo = prefix.memo
                self.globals_ref.update(prefix.globals_ref)

        def add(self, values: Sequence[object]) -> None:
            for value in values:
                self.dump(value)
                self.stream.end_part()
            self.count += len(values)

        def finish(self, count: int) -> Pickled:
            skipped, stream = self.count - count, self.stream
            self.add([dict(self.named)])
            wire = (skipped, count, tuple(stream.parts), tuple(stream.buffers))
            size = sum(len(part) for part in stream.parts if isinstance(part, bytes))
            return Pickled(wire, size, tuple(stream.blobs), frozenset(self.imports))

        def reducer_override(self, obj: object) -> Any:
            # Since 3.1.3, cloudpickle calls the file of every function "<dynamic-code>", and a
            # traceback then has no source. `marshal` is safe, because both sides have one release.
            if isinstance(obj, CodeType):
                self.imports |= _find_imports(obj)
                return marshal.loads, (marshal.dumps(obj),)
            if isinstance(obj, Shared):
                self.stream.blobs.update(dict.fromkeys(obj._blobs))
                self.imports |= obj._imports
                return load_shared, (obj._blobs[0].name,)
            if isinstance(obj, _Globals):
                return get_namespace, (obj["__name__"], dict(obj))
            if isinstance(obj, type):
                _sent_classes.add(obj)
            elif isinstance(obj, FunctionType):
                module = sys.modules.get(obj.__globals__.get("__name__", ""))
                if getattr(module, "__dict__", None) is obj.__globals__:
                    self.globals_ref.setdefault(id(obj.__globals__), _Globals())
            is_definition = isinstance(obj, type | FunctionType)
            name = getattr(obj, "__qualname__", "") if is_definition else ""
            if vars(sys.modules["__main__"]).get(name) is obj:
                self.named[name] = obj
            return super().reducer_override(obj)

    return Pickler


@lru_cache(1024)
def _find_imports(code: CodeType) -> frozenset[str]:
    def walk(code: CodeType) -> Iterator[str]:
        for instruction in dis.get_instructions(code):
            if instruction.opname == "IMPORT_NAME" and instruction.argval:
                yield instruction.argval.partition(".")[0]
            elif isinstance(instruction.argval, CodeType):
                yield from walk(instruction.argval)

    return frozenset(walk(code))


class _Unpickler(pickle.Unpickler):
    """Leaves this process's classes as they are.

    If a result has an instance of a class that we have sent, cloudpickle finds the original class,
    and then replaces its methods with the copies that have come back. Those have their own global
    variables, so the class would ignore every later change in the notebook.
    """

    def find_class(self, module: str, name: str) -> Any:
        found: Callable[..., Any] = super().find_class(module, name)
        if name != "_class_setstate" or not module.startswith("cloudpickle"):
            return found

        def set_state_unless_sent(cls: type, state: object) -> Any:
            return cls if cls in _sent_classes else found(cls, state)

        return set_state_unless_sent


def load(pickled: bytes | memoryview) -> Any:
    if len(pickled) < _PLAIN_BYTES:
        return pickle.loads(pickled)
    if len(pickled) < LARGE_BYTES:
        return _Unpickler(io.BytesIO(pickled)).load()
    return _Unpickler(io.BufferedReader(Concatenation([memoryview(pickled)]))).load()
