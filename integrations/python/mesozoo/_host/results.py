"""Pickles what a call has returned or raised."""

import copyreg
import io
from types import FunctionType
from typing import Any

from . import rebuilding
from .definitions import DefinitionPickler, find_name, is_definition

_SCRIPT = "__mp_main__"

# By a definition of the script: its pickle by value, or no bytes.
_copies: dict[object, bytes] = {}


class _ResultPickler(DefinitionPickler):
    # Whether another script may fetch the result, and so lacks the definitions of this one.
    has_copies = False

    def reducer_override(self, obj: Any) -> Any:
        if self.has_copies and is_definition(obj) and (found := find_name(obj)):
            if found[0] == _SCRIPT:
                return rebuilding.find_definition, ("__main__", found[1], _copy(obj))
        return super().reducer_override(obj)

    def reduce_globals(self, function: FunctionType) -> tuple[object, dict[str, Any]]:
        # The caller has this script too, and its variables may be of kinds that cannot be pickled.
        if function.__globals__.get("__name__") == _SCRIPT and not self.has_copies:
            return _ScriptGlobals(), {}
        return super().reduce_globals(function)


class _ScriptGlobals:
    def __reduce__(self) -> tuple[Any, ...]:
        return rebuilding.import_globals, ("__main__",)


class _ErrorPickler(_ResultPickler):
    def reducer_override(self, obj: Any) -> Any:
        # By default the constructor is called with `args`, which it may refuse or format again.
        cls: Any = type(obj)
        is_plain = cls.__reduce__ is BaseException.__reduce__ and cls not in self.dispatch_table
        if is_plain and hasattr(cls.__init__, "__code__"):
            return vars(copyreg)["__newobj__"], (cls, *obj.args), vars(obj)
        return super().reducer_override(obj)


def dump_value(value: object, file: Any, has_copies: bool) -> None:
    pickler = _ResultPickler(file, 5)
    pickler.has_copies = has_copies
    pickler.dump(value)


def try_dump_error(error: BaseException, has_copies: bool) -> bytes:
    """Returns no bytes if the exception cannot be pickled."""
    pickler = _ErrorPickler(buffer := io.BytesIO())
    pickler.has_copies = has_copies
    return _try_dump(pickler, error, buffer)


def _copy(definition: object) -> bytes:
    if definition not in _copies:
        (pickler := DefinitionPickler(buffer := io.BytesIO())).copied_modules = (_SCRIPT,)
        _copies[definition] = _try_dump(pickler, definition, buffer)
    return _copies[definition]


def _try_dump(pickler: DefinitionPickler, value: object, buffer: io.BytesIO) -> bytes:
    try:
        pickler.dump(value)
    except Exception:
        return b""
    return buffer.getvalue()
