"""Sets the variables of modules that this process imports to the values that the caller has.

A variable that equals the caller's keeps its object, to which other objects may refer. One that
the initializer or a call has assigned stays, as in a process pool.
"""

import io
import pickle
import sys
import warnings

from .namespaces import Checksum, skipped, warn_of_own_value
from .rebuilding import Deleted, assign, find_definition, import_module

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from .loading import Loader, Wire

    # The module, the qualified name of a class or function in it or "", and the variable's name.
    Key = tuple[str, str, str]
    # A pickle, and the index of its value there. Or text for a value that cannot be pickled: the
    # name of its type if the calls need one, and otherwise "".
    Sent = tuple[Wire, int] | str

_SMALL_BYTES = 1024 * 1024
_SCALARS = frozenset([type(None), bool, int, float, str, bytes])


class Variables:
    def __init__(self, loader: Loader) -> None:
        self._loader = loader
        # What the caller has sent last, and the object that the variable then had here.
        self._known: dict[Key, tuple[Sent, object]] = {}
        self._initialized: set[Key] = set()
        self._unsent: dict[Key, str] = {}

    def update(self, variables: dict[Key, Sent]) -> None:
        self._unsent = {key: one for key, one in variables.items() if isinstance(one, str)}
        # By their pickle: the variables to set, and whether each has the value of the import.
        groups: dict[Wire, dict[Key, tuple[int, bool]]] = {}
        for key, sent in variables.items():
            earlier, value = self._known.get(key, (None, Deleted))
            if sent == earlier:
                continue
            present = _get(key)
            if key in self._initialized or (earlier is not None and present is not value):
                if earlier and not isinstance(sent, str):
                    warn_of_own_value(_name(key))
                self._known[key] = (sent, value)
            elif isinstance(sent, str):
                self._known[key] = (sent, present)
            else:
                groups.setdefault(sent[0], {})[key] = (sent[1], earlier is None)
        for wire, group in groups.items():
            self._assign(wire, group)
            self._known.update((key, (variables[key], _get(key))) for key in group)

    def keep_changes(self, initialize: Callable[[], None]) -> None:
        main = vars(sys.modules["__main__"])
        before = dict(main)
        checksums = {key: Checksum(value, sys.maxsize) for key, (_, value) in self._known.items()}
        initialize()
        for key, checksum in checksums.items():
            if not checksum.matches(self._known[key][1]):
                self._initialized.add(key)
        for name, value in list(main.items()):
            if before.get(name, Deleted) is not value:
                self._initialized.add(("__main__", "", name))

    def require_complete(self) -> None:
        for key, kind in self._unsent.items():
            value = _get(key)
            if value is Deleted and key[:2] == ("__main__", "") and key[2] in skipped:
                problem = f"the variable {key[2]} cannot be sent, and {skipped[key[2]]}"
            elif kind and value is self._known[key][1] and type(value).__name__ != kind:
                problem = f"{_name(key)} is a {kind}, which cannot be sent"
            else:
                continue
            raise TypeError(f"{problem}: assign it in the call, or in an initializer")
        self._unsent = {}

    def _assign(self, wire: Wire, group: dict[Key, tuple[int, bool]]) -> None:
        try:
            values = self._loader.load(wire)
        except Exception as error:
            names = ", ".join(map(_name, group))
            # The values of the import are a process pool's only if the script is imported too.
            is_imported = sys.modules["__main__"].__name__ != "__main__"
            is_missing = any(_get(key) is Deleted for key in group)
            if not is_imported or is_missing or isinstance(error, OSError):
                error.add_note(f"This is the variable {names}: create it in the call instead.")
                raise
            problem = f"the calls use {names} as it is after an import: unpickling has raised"
            warnings.warn(f"{problem} {error!r}", RuntimeWarning, stacklevel=1)
            return
        if not all(
            is_new and _is_copy(values[at], _get(key)) for key, (at, is_new) in group.items()
        ):
            for key, (index, _) in group.items():
                assign(_find_owner(key), key[2], values[index])


def _name(key: Key) -> str:
    return ".".join(filter(None, key))


def _is_copy(copy: object, original: object) -> bool:
    if copy is original:
        return True
    if type(copy) is not type(original) or type(copy) in _SCALARS:
        return False
    # The bytes do not tell a mapped file from a private array.
    if "numpy" in sys.modules and isinstance(copy, sys.modules["numpy"].memmap):
        return False
    if (checksum := Checksum(copy, sys.maxsize)).matches(original):
        return True
    # A pickle also tells which strings are one object, and unpickling changes that.
    if not 0 <= checksum.size <= _SMALL_BYTES:
        return False
    from .results import dump_value

    try:
        dump_value(original, buffer := io.BytesIO(), False)
        return checksum.matches(pickle.loads(buffer.getvalue()))
    except Exception:
        return False


def _find_owner(key: Key) -> Any:
    return find_definition(key[0], key[1]) if key[1] else import_module(key[0])


def _get(key: Key) -> object:
    return vars(_find_owner(key)).get(key[2], Deleted)
