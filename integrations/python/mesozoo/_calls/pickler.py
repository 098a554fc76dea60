"""The pickler of calls. It adds what only a client needs to ../_host/definitions.py."""

import enum
import logging
import sys
from collections.abc import Sequence
from types import CodeType, FunctionType, ModuleType
from typing import Any

from .._host import rebuilding
from .._host.definitions import DefinitionPickler, is_definition, list_names
from .._host.loading import load_shared
from .._host.namespaces import get_namespace
from .foreign import is_open_file, reduce_foreign
from .modules import name_module
from .pickling import Pickled, Shared, Stream, Style, sent_classes

# By module: the variables that pickles have taken along. A worker keeps them for its next calls.
_sent_globals: dict[str, set[str]] = {}


class _Globals(dict[str, Any]):
    """Stands for the global variables of a module whose functions are pickled by value."""


class _ImportedGlobals(str):
    """Stands for those of the module with this name, which the host imports."""


class _Variable:
    """The value of a global variable, which unlike an argument shares its file if it has one."""

    def __init__(self, reduced: object) -> None:
        self._reduced = reduced

    def __reduce__(self) -> Any:
        return self._reduced


def _is_copied(obj: object) -> bool:
    return not isinstance(obj, enum.Enum | logging.Logger)


class CallPickler(DefinitionPickler):
    copied_modules = ("__mp_main__",)

    def __init__(self, style: Style, prefix: CallPickler | None = None) -> None:
        self.stream: Stream = Stream(prefix.stream if prefix else None)
        super().__init__(self.stream, 5, self.stream.add_buffer)
        self.style = style
        self.count: int = prefix.count if prefix else 0
        self.imports: set[str] = set(prefix.imports) if prefix else set()
        # By id: the definitions and modules that it has met.
        self.roots: dict[int, object] = dict(prefix.roots) if prefix else {}
        # The definitions that `__main__` names.
        self.named: dict[str, object] = dict(prefix.named) if prefix else {}
        # The global variables that it has copied, to name one that cannot be pickled.
        self.variables: dict[str, object] = {}
        self.instances: list[object] = []
        if prefix:
            self.memo: Any = prefix.memo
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
        imports = frozenset(name.partition(".")[0] for name in self.imports)
        return Pickled(
            wire, size, tuple(stream.blobs), imports, tuple(self.roots.values()), self.instances
        )

    def reducer_override(self, obj: Any) -> Any:
        kind: Any = type(obj)
        if is_definition(obj):
            return self._reduce_definition(obj)
        if kind is CodeType:
            self.imports |= list_names(obj).imports
        elif kind is Shared:
            self.stream.blobs.update(dict.fromkeys(obj._blobs))
            self.imports |= obj._imports
            self.roots.update({id(root): root for root in obj._roots})
            return load_shared, (obj._blobs[0].name,)
        elif kind is _Globals:
            return get_namespace, (obj["__name__"], dict(obj))
        elif kind is _ImportedGlobals:
            return rebuilding.import_globals, (str(obj),)
        elif issubclass(kind, ModuleType):
            self.roots[id(obj)] = obj
        elif self.style.is_variable and is_open_file(obj):
            raise TypeError("cloudpickle would send the content of the file instead")
        elif reduced := reduce_foreign(obj, self.style.shares_files):
            return reduced
        elif self.style.is_variable and kind.__eq__ is object.__eq__ and _is_copied(obj):
            self.instances.append(obj)
        return super().reducer_override(obj)

    def reduce_globals(self, function: FunctionType) -> tuple[object, dict[str, Any]]:
        own = function.__globals__
        if self.style.imports_globals(own):
            return _ImportedGlobals(name_module(own["__name__"])), {}
        if getattr(sys.modules.get(own.get("__name__", "")), "__dict__", None) is own:
            self.globals_ref.setdefault(id(own), _Globals())
        base, variables = super().reduce_globals(function)
        self.variables.update(variables)
        if type(base) is _Globals:
            (sent := _sent_globals.setdefault(own["__name__"], set())).update(variables)
            for name in list_names(function.__code__).globals:
                if name in sent:
                    variables.setdefault(name, rebuilding.Deleted)
        for name, value in variables.items():
            if type(value).__module__ == "numpy" and (reduced := reduce_foreign(value, True)):
                variables[name] = _Variable(reduced)
        return base, variables

    def _reduce_definition(self, obj: Any) -> Any:
        module = name_module(getattr(obj, "__module__", None))
        if module != "builtins" and not str(module).startswith("mesozoo."):
            self.roots[id(obj)] = obj
        if module == "__main__":
            if found := self.style.find_import(obj):
                return rebuilding.find_definition, found
            name = getattr(obj, "__qualname__", "")
            if not self.style.script and vars(sys.modules["__main__"]).get(name) is obj:
                self.named[name] = obj
        reduced = super().reducer_override(obj)
        return _add_deletions(obj, reduced) if isinstance(obj, type) else reduced


def _add_deletions(cls: type, reduced: Any) -> Any:
    sent = sent_classes.setdefault(cls, set())
    if reduced is NotImplemented or len(reduced) <= 2:
        return reduced
    create, arguments, state, *_, fill = reduced
    sent.update(attributes := state[0])
    if not (deleted := sorted(sent.difference(attributes))):
        return reduced
    return create, arguments, (fill, state, deleted), None, None, rebuilding.fill_class
