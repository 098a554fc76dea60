"""Pickles calls and unpickles results with cloudpickle, which pickler.py extends.

One pickler writes the values of a call one after another. So they keep their references to each
other, and yet a large one has the same bytes in every call, and becomes a blob (blobs.py).
../_host/loading.py is the reader.
"""

import io
import marshal
import pickle
import sys
import weakref
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn

from .._host.loading import Concatenation
from .blobs import LARGE_BYTES, Blob, intern
from .modules import is_own_module, name_module
from .script import Script

# A program that only submits commands works without cloudpickle, which these need.
lazy from .._host.definitions import find_name
lazy from .pickler import CallPickler

if TYPE_CHECKING:
    from .._host.loading import Wire

# The pickler's own frames are smaller, so a write of this size is one string.
_STRING_BYTES = 1024 * 1024
# A shorter pickle cannot define a class, or name a function of this package.
_PLAIN_BYTES = 48
_NUMBERS = frozenset([type(None), bool, int, float])
_SHORT_TEXT = 1024

# The classes that this process has sent, and the names of all attributes that have gone with them.
sent_classes = weakref.WeakKeyDictionary[type, set[str]]()


class Pickled(NamedTuple):
    wire: Wire
    # Without the blobs.
    size: int
    blobs: tuple[Blob, ...] = ()
    # The top-level modules that its functions import when they run.
    imports: frozenset[str] = frozenset()
    # Its definitions and modules, from which state.py finds the variables that they use.
    roots: tuple[object, ...] = ()
    # Of a variable: the objects in it that equal only themselves.
    instances: Sequence[object] = ()


class Style(NamedTuple):
    """How an executor pickles."""

    # Set if the calls import the script.
    script: Script | None = None
    # Whether a writable memmap is opened again. Otherwise it is copied.
    shares_files: bool = False
    # It is the value of a variable, for which an import can stand in.
    is_variable: bool = False

    def find_import(self, definition: object) -> tuple[str, str] | None:
        """Returns the module and name of a definition of the user's that the calls import."""
        if not (found := find_name(definition)):
            return None
        if name_module(found[0]) != "__main__":
            return found if is_own_module(found[0]) else None
        names = self.script.imported_names if self.script else ()
        return ("__main__", found[1]) if found[1].partition(".")[0] in names else None

    def imports_globals(self, variables: dict[str, Any]) -> bool:
        """Whether these are the variables of a module of the user's that the calls import."""
        if (
            getattr(sys.modules.get(name := variables.get("__name__", "")), "__dict__", 0)
            is not variables
        ):
            return False
        return self.script is not None if name_module(name) == "__main__" else is_own_module(name)


class Shared:
    """The handle of a value that is pickled once. A call gets the value in its place."""

    def __init__(self, value: object, style: Style) -> None:
        wire, _, blobs, self._imports, self._roots, _ = dump([value], style)
        self._blobs = (Blob(marshal.dumps(wire)), *blobs)

    def __repr__(self) -> str:
        return f"<Shared value of {sum(len(blob.data) for blob in self._blobs)} bytes>"

    def __deepcopy__(self, memo: object) -> Shared:
        return self

    def __reduce__(self) -> NoReturn:
        raise TypeError("only a mesozoo Executor or Pool can send the handle of a shared value")


def dump(values: Sequence[object], style: Style, prefix: CallPickler | None = None) -> Pickled:
    """`prefix` is a pickler whose values these may refer to."""
    if all(map(is_scalar, values)):
        return Pickled(plain := pickle.dumps(values), len(plain))
    try:
        (pickler := CallPickler(style, prefix)).add(values)
    except Exception:
        if style.is_variable:
            raise
        (pickler := CallPickler(style, prefix)).has_text_hints = True
    if pickler.has_text_hints:
        try:
            pickler.add(values)
        except Exception as error:
            _blame_variable(pickler, error)
            raise
    return pickler.finish(len(values))


def dump_call(
    args: Sequence[object],
    kwargs: Mapping[str, object],
    style: Style,
    prefix: CallPickler | None = None,
) -> Pickled:
    return dump([tuple(kwargs) or None, *args, *kwargs.values()], style, prefix)


def _blame_variable(pickler: CallPickler, error: Exception) -> None:
    """Raises a TypeError with the name of a global variable, if one has caused the error."""
    # A function comes before the variables that it uses.
    for name, value in reversed(pickler.variables.items()):
        with suppress(RecursionError):
            try:
                (other := CallPickler(pickler.style)).has_text_hints = True
                other.add([value])
            except type(error):
                problem = f"the variable {name} cannot be sent to a call ({error})"
                remedy = "create it in the call or in an initializer, or move it into a module"
                raise TypeError(f"{problem}: {remedy}") from error


class MapPickler:
    """Pickles the calls of a map, and a large argument that several of them have only once."""

    def __init__(self, calls: Sequence[Sequence[object]], style: Style) -> None:
        self._style = style
        # The list keeps the arguments alive, so their ids are unique.
        self._calls = calls
        counts = Counter(id(arg) for args in calls for arg in args if not is_scalar(arg))
        self._repeated = {key for key, count in counts.items() if count > 1}
        self._prefixes: dict[tuple[int, ...], Any] = {}

    def dump(self, args: Sequence[object]) -> Pickled:
        if not self._repeated:
            return dump_call(args, {}, self._style)
        repeated = [arg for arg in args if id(arg) in self._repeated]
        if (key := tuple(map(id, repeated))) not in self._prefixes:
            self._prefixes[key] = None
            # After an error, each call is pickled alone, which explains it.
            with suppress(Exception):
                (pickler := CallPickler(self._style)).add(repeated)
                self._prefixes[key] = pickler if pickler.stream.blobs else None
        return dump_call(args, {}, self._style, self._prefixes[key])


def is_scalar(value: Any) -> bool:
    kind = type(value)
    return kind in _NUMBERS or ((kind is str or kind is bytes) and len(value) < _SHORT_TEXT)


class Stream:
    """Collects what a pickler writes."""

    def __init__(self, prefix: Stream | None) -> None:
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


class _Unpickler(pickle.Unpickler):
    """Leaves this process's classes as they are.

    If a result has an instance of a class that we have sent, cloudpickle finds the original class,
    and then replaces its methods with the copies that have come back. Those have their own global
    variables, so the class would ignore every later change in the notebook.
    """

    def find_class(self, module: str, name: str) -> Any:
        # This package has another name on a host, and so has the script.
        if module.startswith("mesozoo_host."):
            module = module.replace("_", "._", 1)
        elif module == "__mp_main__":
            module = "__main__"
        found: Callable[..., Any] = super().find_class(module, name)
        if name != "_class_setstate" or not module.startswith("cloudpickle"):
            return found

        def set_state_unless_sent(cls: type, state: object) -> Any:
            return cls if cls in sent_classes else found(cls, state)

        return set_state_unless_sent


def load(pickled: bytes | memoryview) -> Any:
    if len(pickled) < _PLAIN_BYTES:
        return pickle.loads(pickled)
    if len(pickled) < LARGE_BYTES:
        return _Unpickler(io.BytesIO(pickled)).load()
    return _Unpickler(io.BufferedReader(Concatenation([memoryview(pickled)]))).load()
