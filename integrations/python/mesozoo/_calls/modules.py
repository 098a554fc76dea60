"""Takes a snapshot of the user's own modules, so that a call runs the code of its submission.

A module is the user's own if it is outside the standard library and `site-packages`. The snapshot
has those that are imported, the other modules of their packages, and those that any of these or a
pickled function would import later. ../_host/importer.py imports from it.
"""

import errno
import importlib.util
import marshal
import os
import re
import sys
import threading
import time
import zlib
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from importlib.machinery import EXTENSION_SUFFIXES, ModuleSpec
from types import ModuleType
from typing import Any

from .blobs import Blob

# Checking the files may take this share of a loop of submissions.
_CHECK_SHARE = 0.05
_INSTALLED = re.compile(rf"^{re.escape(os.path.dirname(os.__file__))}/|/(site|dist)-packages/")
_IMPORT = re.compile(
    rb"(?:^|[:;])[ \t]*(?:lazy[ \t]+)?(?:from[ \t]+(\w+)|import[ \t]+([\w., \t]+))", re.M
)
# This process could not import such a file either. Any other error, as from a failing mount, fails
# the submission, because its calls would run other code.
_NOT_IMPORTABLE = (errno.EACCES, errno.EISDIR, errno.ELOOP, errno.ENOENT, errno.ENOTDIR)
_NEVER_SENT = ("__main__", "__mp_main__", "mesozoo", "cloudpickle")


class Sources:
    """The texts of a snapshot, by module."""

    def __init__(self, texts: dict[str, bytes]) -> None:
        self.texts = texts
        # For assignments.py: the modules that change a variable, by its name.
        self.changers: dict[str, list[str]] = {}


class _Snapshots:
    def __init__(self) -> None:
        self.sources = Sources({})
        self.lock = threading.Lock()
        self._blob: Blob | None = None
        self._sources: dict[str, tuple[str, bytes | None]] = {}
        # The names of top-level modules that pickled functions import.
        self._wanted: set[str] = set()
        self._module_count = 0
        self._specs: dict[str, ModuleSpec] = {}
        # By path: what tells that a file or directory has changed.
        self._stamps: dict[str, object] = {}
        self._next_check = 0.0

    def take(self, imports: frozenset[str]) -> Blob | None:
        if not imports <= self._wanted or self._has_changed():
            self._wanted |= imports
            self._renew()
        return self._blob

    def _has_changed(self) -> bool:
        if len(sys.modules) != self._module_count:
            return True
        # A reload replaces the spec.
        if any(_get_spec(sys.modules.get(name)) is not one for name, one in self._specs.items()):
            return True
        if (started := time.monotonic()) < self._next_check:
            return False
        has_changed = any(_stamp(path) != stamp for path, stamp in self._stamps.items())
        self._next_check = started + (time.monotonic() - started) / _CHECK_SHARE
        return has_changed

    def _renew(self) -> None:
        # After an error, the next submission must try again.
        self._module_count = 0
        modules = dict(sys.modules)
        specs = {name: _get_spec(module) for name, module in modules.items()}
        imported = {name: spec for name, spec in specs.items() if spec and spec.name == name}
        own = {name: spec for name, spec in imported.items() if _is_own(spec)}
        # Its compiled parts must match its sources, so such a package must be on the hosts.
        seen = {_get_top(name) for name in own if not str(own[name].origin).endswith(".py")}
        seen.update(_NEVER_SENT)
        self._specs = {name: spec for name, spec in own.items() if _get_top(name) not in seen}
        self._stamps = {}
        sources: dict[str, tuple[str, bytes | None]] = {}
        pending = [*self._specs.values(), *self._find(self._wanted, seen)]
        while pending:
            for name, path in self._list_files(pending.pop()):
                if name not in sources and (source := self._read(name, path)) is not None:
                    sources[name] = (path, source)
                    pending += self._find(list_imports(source), seen)
        for name in list(sources):
            while (name := name.rpartition(".")[0]) and name not in sources:
                sources[name] = ("", None)
        if sources != self._sources:
            self._sources = sources
            self.sources = Sources({name: text for name, (_, text) in sources.items() if text})
            self._blob = Blob(zlib.compress(marshal.dumps(sources), 1)) if sources else None
        self._module_count = len(modules)

    def _find(self, names: Iterable[str], seen: set[str]) -> Iterator[ModuleSpec]:
        """Yields the specs of the top-level modules that are the user's own, and not imported."""
        for name in {name for name in names if name not in sys.modules} - seen:
            seen.add(name)
            with suppress(ImportError, ValueError):
                spec = importlib.util.find_spec(name)
                if spec and _is_own(spec) and str(spec.origin).endswith(".py"):
                    yield spec

    def _list_files(self, spec: ModuleSpec) -> Iterator[tuple[str, str]]:
        yield spec.name, str(spec.origin)
        if os.path.basename(str(spec.origin)) == "__init__.py":
            yield from self._list_package(spec.name, os.path.dirname(str(spec.origin)))

    def _list_package(self, package: str, directory: str) -> Iterator[tuple[str, str]]:
        if directory in self._stamps:
            return
        self._stamps[directory] = _stamp(directory)
        with _omit_if_not_importable():
            for entry in list(os.scandir(directory)):
                name, suffix = os.path.splitext(entry.name)
                if not name.isidentifier() or name == "__init__":
                    continue
                if suffix == ".py":
                    yield f"{package}.{name}", entry.path
                elif not suffix and _stamp(path := f"{entry.path}/__init__.py"):
                    yield f"{package}.{name}", path
                    yield from self._list_package(f"{package}.{name}", entry.path)

    def _read(self, name: str, path: str) -> bytes | None:
        self._stamps[path] = _stamp(path)
        with _omit_if_not_importable(), open(path, "rb") as file:
            return file.read()
        # The module still works here, although its file is gone.
        return self._sources.get(name, (path, None))[1] if name in self._specs else None


def _get_spec(module: object) -> ModuleSpec | None:
    # Any ordinary access would make a lazy module import itself.
    if not issubclass(type(module), ModuleType):
        return None
    spec = object.__getattribute__(module, "__dict__").get("__spec__")
    return spec if isinstance(spec, ModuleSpec) else None


def _is_own(spec: ModuleSpec) -> bool:
    origin = str(spec.origin)
    return origin.endswith((".py", *EXTENSION_SUFFIXES)) and not is_installed(origin)


def is_installed(path: str) -> bool:
    return bool(_INSTALLED.search(path))


def _get_top(name: str) -> str:
    return name.partition(".")[0]


def list_imports(source: bytes) -> Iterator[str]:
    for single, several in _IMPORT.findall(source):
        for name in re.findall(rb"(?:^|,)\s*(\w+)", single or several):
            yield name.decode()


def _stamp(path: str) -> object:
    with _omit_if_not_importable():
        found = os.stat(path)
        return found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns
    return None


@contextmanager
def _omit_if_not_importable() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        if error.errno not in _NOT_IMPORTABLE:
            raise


_snapshots = _Snapshots()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: setattr(_snapshots, "lock", threading.Lock()))


def take_snapshot(imports: frozenset[str]) -> Blob | None:
    """Returns the same blob until something changes, and None if the user has no modules."""
    with _snapshots.lock:
        return _snapshots.take(imports)


def list_sources() -> Sources:
    """Of the latest snapshot."""
    return _snapshots.sources


def name_module(name: Any) -> Any:
    """In a worker, the script has another name."""
    return "__main__" if name == "__mp_main__" else name


def is_own_module(name: str) -> bool:
    """Whether it is the user's own, and the calls import it."""
    spec = _get_spec(sys.modules.get(name))
    if spec is None or spec.name != name or not _is_own_source(name, str(spec.origin)):
        return False
    cloudpickle = sys.modules.get("cloudpickle")
    registered: set[str] = cloudpickle.list_registry_pickle_by_value() if cloudpickle else set()
    return not any(f"{name}.".startswith(f"{one}.") for one in registered)


@cache
def _is_own_source(name: str, path: str) -> bool:
    return path.endswith(".py") and not is_installed(path) and _get_top(name) not in _NEVER_SENT
