"""Takes the state of this process that a submission's calls need, for ../_host/state.py.

That is its arguments, its directory, and the variables which the calls can reach in the modules
that their process imports: the user's own, and perhaps the script.
"""

import marshal
import random
import sys
import threading
from collections.abc import Collection, Iterable, Iterator
from functools import cache, cached_property, partial, partialmethod, singledispatchmethod
from itertools import islice
from types import (
    BuiltinMethodType,
    FunctionType,
    LazyImportType,
    MappingProxyType,
    MethodType,
    ModuleType,
)
from typing import TYPE_CHECKING, Any, NamedTuple

from .._environment import resolve_directory
from .._host.namespaces import Checksum
from .._host.rebuilding import Deleted
from .assignments import Assignments
from .blobs import LARGE_BYTES, Blob, intern
from .modules import is_own_module, name_module, take_snapshot
from .pickling import Pickled, Style, dump, is_scalar

# It needs cloudpickle.
lazy from .._host.definitions import is_definition, list_cells, list_names

if TYPE_CHECKING:
    from .._host.variables import Key, Sent

# Code with these names may read any variable of a module.
_DYNAMIC_NAMES = frozenset(["getattr", "vars", "__dict__"])
# And with these, it may notice that any is missing.
_PROBING_NAMES = _DYNAMIC_NAMES | {"dir", "globals", "hasattr"}
_PARTS_MAX = 500
_PATH_BYTES_MAX = 4096
_DEFAULT_SETTINGS = {
    "recursionLimit": 1000,
    "digitsMax": sys.int_info.default_max_str_digits,
    "numpy": {"divide": "warn", "over": "warn", "under": "ignore", "invalid": "warn"},
    "decimal": {
        **{"prec": 28, "rounding": "ROUND_HALF_EVEN", "Emin": -999999, "Emax": 999999},
        **{"capitals": 1, "clamp": 0, "traps": ["DivisionByZero", "InvalidOperation", "Overflow"]},
    },
}


class State(NamedTuple):
    # A number names a blob.
    wire: bytes | int
    blobs: tuple[Blob, ...]
    snapshot: Blob | None


class StateSender:
    """For one executor. `follows_directory` is false if its calls have a directory of their own."""

    def __init__(self, style: Style, follows_directory: bool) -> None:
        self.style = style
        # joblib's backend counts its loops.
        self.loop: int | None = None
        self._follows_directory = follows_directory
        # The physical path of the present directory, and the one that calls get.
        self._directory = (b"", "")
        # By name: the pickles of imported functions, which hold only that name.
        self._functions: dict[tuple[str, str], Pickled] = {}
        self._lock = threading.RLock()
        # A worker has these, so they are sent again when they get their default back. Their blobs
        # must keep their names, or it would take them for changed.
        self._sent: dict[Key, Pickled | None] = {}
        self._sent_settings: set[str] = set()

    def take(self, roots: Iterable[object], imports: frozenset[str]) -> State:
        """`roots` and `imports` are those of the submission's pickles."""
        script = self.style.script
        state: dict[str, object] = {"argv": [str(one) for one in sys.argv]}
        if script:
            state["script"] = script.blob.name
            imports |= script.imports
        if self._follows_directory:
            state["directory"] = self._find_directory()
        if self.loop is not None:
            state["loop"] = self.loop
        snapshot = take_snapshot(imports)
        with self._lock:
            if not script:
                state.update(self._list_settings())
            variables, pickles = self._dump_variables(roots) if roots else ({}, [])
        if not (further := imports.union(*(one.imports for one in pickles))) <= imports:
            snapshot = take_snapshot(further)
        blobs = [blob for one in pickles for blob in one.blobs] + ([script.blob] if script else [])
        wire = marshal.dumps({**state, "variables": variables})
        if len(wire) < LARGE_BYTES:
            return State(wire, tuple(blobs), snapshot)
        return State((blob := intern(wire)).name, (blob, *blobs), snapshot)

    def dump_function(self, function: object) -> Pickled:
        if type(function) is not FunctionType or not (name := self.style.find_import(function)):
            return dump([function], self.style)
        if (pickled := self._functions.get(name)) is None or pickled.roots[0] is not function:
            pickled = self._functions[name] = dump([function], self.style)
        return pickled

    def forget(self) -> None:
        """No worker is left."""
        self._sent = dict.fromkeys(list(self._sent))

    def _find_directory(self) -> str:
        if not (physical := _read_directory()) or physical != self._directory[0]:
            self._directory = (physical, resolve_directory())
        return self._directory[1]

    def _list_settings(self) -> Iterator[tuple[str, object]]:
        """The usual settings of libraries, which an imported script makes by itself."""
        settings: dict[str, object] = {
            "recursionLimit": sys.getrecursionlimit(),
            "digitsMax": sys.get_int_max_str_digits(),
        }
        if get_context := getattr(sys.modules.get("decimal"), "getcontext", None):
            context = get_context()
            names = ("prec", "rounding", "Emin", "Emax", "capitals", "clamp")
            traps = sorted(trap.__name__ for trap, is_on in context.traps.items() if is_on)
            settings["decimal"] = {**{one: getattr(context, one) for one in names}, "traps": traps}
        if get_modes := getattr(sys.modules.get("numpy"), "geterr", None):
            # The other modes need a callback.
            modes = get_modes().items()
            settings["numpy"] = {name: mode for name, mode in modes if mode not in ("call", "log")}
        for name, value in settings.items():
            if name in self._sent_settings or value != _DEFAULT_SETTINGS[name]:
                self._sent_settings.add(name)
                yield name, value

    def _dump_variables(self, roots: Iterable[object]) -> tuple[dict[Key, Sent], list[Pickled]]:
        search = _Search(self.style)
        search.add(roots)
        variables: dict[Key, Sent] = {}
        by_id: dict[int, Pickled | None] = {}
        copied: dict[Key, object] = {}
        done: set[Key] = set()
        # A value may bring further functions, such as the methods of its class.
        while keys := [key for key in self._list_variables(search) if key not in done]:
            done.update(keys)
            for key in keys:
                value = search.variables[key]
                if key[0] == "__main__":
                    is_sent = self._is_sent_by_script(key, value, search)
                else:
                    assignments = search.assignments
                    is_sent = key in self._sent or assignments.is_set(*key, value)
                    # An imported script makes its settings again.
                    if not is_sent and not self.style.script:
                        is_sent = assignments.may_be_set(*key, value) and _is_like_setting(value)
                if not is_sent:
                    search.add(_list_parts(value))
                    if key[0] == "__main__" and _is_local(value):
                        variables[key] = ""
                    continue
                if id(value) not in by_id:
                    by_id[id(value)] = self._try_dump(value)
                if pickled := by_id[id(value)]:
                    copied[key] = value
                    search.add(pickled.roots)
                else:
                    search.add(_list_parts(value))
                    # An imported script has what it would have in a process pool.
                    is_needed = self.style.script is None and key[2] not in search.assigned
                    variables[key] = type(value).__name__ if is_needed else ""
        if not copied:
            return variables, []
        pickles: dict[int, tuple[Pickled, int]] = {}
        values = {id(value): value for value in copied.values()}
        for group in _group({one: pickled for one, pickled in by_id.items() if pickled}):
            pickled = self._try_dump(*map(values.get, group)) if group[1:] else by_id[group[0]]
            assert pickled
            pickles.update((one, (pickled, index)) for index, one in enumerate(group))
        for key, value in copied.items():
            pickled, index = pickles[id(value)]
            variables[key], self._sent[key] = (pickled.wire, index), pickled
        return variables, [pickled for pickled, _ in pickles.values()]

    def _list_variables(self, search: _Search) -> Iterable[Key]:
        """Includes those that the caller lacks, but that a worker may have."""
        for module, owner in search.owners:
            if module == "__main__":
                assert self.style.script
                names = self.style.script.deleted_names
            else:
                names = search.assignments.list_deletable(module, owner)
            missing = names.difference(search.owners[module, owner])
            search.add_deleted((module, owner, name) for name in sorted(missing))
        search.add_deleted(list(self._sent))
        return search.variables

    def _is_sent_by_script(self, key: Key, value: Any, search: _Search) -> bool:
        script, (_, owner, name) = self.style.script, key
        assert script
        if not owner and name in script.guarded_names:
            return True
        if not owner and name in script.imported_names:
            if is_definition(value) or issubclass(type(value), ModuleType) or _is_local(value):
                return False
        # A flag such as `is_configured` says what its own process has done.
        return not (type(value) is bool and name in search.assigned)

    def _try_dump(self, *values: object) -> Pickled | None:
        try:
            return dump(values, self.style._replace(shares_files=True, is_variable=True))
        except Exception:
            return None


class _Search:
    """Finds the variables of imported modules that some definitions and modules may use."""

    def __init__(self, style: Style) -> None:
        self.variables: dict[Key, object] = {}
        # By module: the names of the functions that were reached.
        self.functions: dict[str, set[str]] = {}
        # The names that those assign with `global`.
        self.assigned: set[str] = set()
        # By module and owner, as in a key: the attributes of those that were reached.
        self.owners: dict[tuple[str, str], Collection[str]] = {}
        self._style = style
        self._seen: dict[int, object] = {}
        self._modules: list[ModuleType] = []
        self._names: set[str] = set()
        self._pending: list[Any] = []

    @cached_property
    def assignments(self) -> Assignments:
        return Assignments(self.functions)

    def add(self, values: Iterable[object]) -> None:
        self._pending += values
        while self._pending:
            while self._pending:
                if id(value := self._pending.pop()) not in self._seen:
                    self._seen[id(value)] = value
                    self._visit(value)
            is_dynamic = not self._names.isdisjoint(_DYNAMIC_NAMES)
            for module in self._modules:
                names = vars(module).keys() if is_dynamic else vars(module).keys() & self._names
                for name in sorted(names):
                    self._add_variable(module.__name__, "", name, vars(module)[name])

    def add_deleted(self, keys: Iterable[Key]) -> None:
        """Adds those that are missing, and that the search would otherwise have found."""
        is_probing = not self._names.isdisjoint(_PROBING_NAMES)
        for module, owner, name in keys:
            present = self.owners.get((module, owner))
            if present is not None and name not in present and not name.startswith("__"):
                if owner or is_probing or name in self._names:
                    self.variables.setdefault((module, owner, name), Deleted)

    def _visit(self, value: Any) -> None:
        kind = type(value)
        if kind is FunctionType:
            self._visit_function(value)
        elif issubclass(kind, type):
            if name_module(value.__module__) == "__main__" or is_own_module(value.__module__):
                self._pending += [*value.__bases__, kind]
                self._visit_attributes(value)
        elif issubclass(kind, ModuleType):
            if is_own_module(value.__name__):
                self._modules.append(value)
                self.owners[value.__name__, ""] = vars(value)
        elif kind in (classmethod, staticmethod, MethodType):
            self._pending.append(value.__func__)
        elif kind is property:
            self._pending += [value.fget, value.fset]
        elif kind in (cached_property, partial, partialmethod, singledispatchmethod):
            self._pending.append(value.func)
        elif callable(value) and not is_scalar(value):
            self._pending += [kind, _get_attributes(value).get("__wrapped__")]

    def _visit_function(self, function: FunctionType) -> None:
        own = function.__globals__
        self._pending += [value for _, value in list_cells(function.__closure__)]
        # That of `functools.singledispatch`.
        if type(registry := vars(function).get("registry")) is MappingProxyType:
            self._pending += registry.values()
        self._visit_attributes(function)
        if (module := name_module(own.get("__name__", ""))) != "__main__" and not is_own_module(
            module
        ):
            return
        names = list_names(function.__code__)
        self._names |= names.all
        self.assigned |= names.assigned_globals
        self.functions.setdefault(module, set()).add(function.__code__.co_name)
        self._pending += [sys.modules.get(name) for name in names.imports]
        self._pending += [sys.modules.get(one.partition(".")[0]) for one in names.imports]
        if self._style.imports_globals(own):
            self.owners[module, ""] = own
            if "globals" in names.globals:
                self._pending.append(sys.modules[module])
            for name in names.globals:
                if name in own:
                    self._add_variable(module, "", name, own[name])
            # A call may pickle by its name what the script has defined below its guard.
            if module == "__main__" and own.get(function.__name__) is function:
                if not self._style.find_import(function):
                    self._add_variable(module, "", function.__name__, function)

    def _visit_attributes(self, definition: Any) -> None:
        if not (attributes := vars(definition)):
            return
        self._pending += attributes.values()
        # An enumeration refuses assignments.
        if "_member_map_" not in attributes and (found := self._style.find_import(definition)):
            self.owners[found] = attributes
            for name, value in list(attributes.items()):
                if not hasattr(type(value), "__get__") and name != "_abc_impl":
                    self._add_variable(*found, name, value)
        elif self._style.script:
            if vars(sys.modules["__main__"]).get(name := definition.__name__) is definition:
                self._add_variable("__main__", "", name, definition)

    def _add_variable(self, module: str, owner: str, name: str, value: object) -> None:
        if (module, owner, name) in self.variables or name.startswith("__"):
            return
        if type(value) is LazyImportType:
            script = self._style.script
            if module != "__main__" or not script or name not in script.guarded_names:
                return
            value = value.resolve()
        self.variables[module, owner, name] = value
        self._pending.append(value)


def _read_directory() -> bytes:
    """Returns no bytes if it cannot.

    `os.getcwd` releases the GIL. In a loop of `submit`, the pool's thread would then send each call
    alone, which takes twice as long.
    """
    try:
        import ctypes
    except ImportError:  # Python can be built without it.
        return b""
    buffer = ctypes.create_string_buffer(_PATH_BYTES_MAX)
    is_read = sys.platform == "linux" and _load_getcwd()(buffer, _PATH_BYTES_MAX)
    return buffer.value if is_read else b""


@cache
def _load_getcwd() -> Any:
    import ctypes

    prototype = ctypes.PYFUNCTYPE(ctypes.c_void_p, ctypes.c_char_p, ctypes.c_size_t)
    return prototype(("getcwd", ctypes.PyDLL(None)))


def _get_attributes(value: object) -> dict[str, Any]:
    """Avoids `__getattr__`, which may do anything."""
    try:
        return dict(object.__getattribute__(value, "__dict__"))
    except AttributeError:
        return {}


def _list_parts(value: object) -> list[object]:
    """For a value that is not pickled: the classes and functions near its top."""
    parts: list[Any] = [value]
    for part in parts:
        items = part.values() if type(part) is dict else part
        if type(part) not in (dict, list, tuple):
            is_own = is_own_module(module := name_module(type(part).__module__))
            items = _get_attributes(part).values() if is_own or module == "__main__" else ()
        parts += islice(items, _PARTS_MAX - len(parts))
    return [*parts, *map(type, parts)]


def _group(pickles: dict[int, Pickled]) -> list[list[int]]:
    """Values that have an object in common must be in one pickle, or each would get a copy."""
    groups: list[tuple[list[int], set[int]]] = []
    for key, pickled in pickles.items():
        keys, ids = [key], set(map(id, pickled.instances))
        for group in [one for one in groups if not ids.isdisjoint(one[1])] if ids else ():
            groups.remove(group)
            keys, ids = group[0] + keys, ids | group[1]
        groups.append((keys, ids))
    return [keys for keys, _ in groups]


def _is_like_setting(value: object) -> bool:
    """A value that is large, or cannot be pickled, is rather a cache or a connection."""
    return not any(map(_is_local, _list_parts(value))) and Checksum(value, LARGE_BYTES).size >= 0


def _is_local(value: Any) -> bool:
    """Copies of a generator would draw the same numbers, and a mapped file may be huge."""
    kind = type(value.__self__ if type(value) in (MethodType, BuiltinMethodType) else value)
    if kind.__module__ == "numpy" and kind.__name__ == "memmap":
        return bool(value.mode == "r")
    return issubclass(kind, random.Random) or kind.__module__.startswith("numpy.random.")
