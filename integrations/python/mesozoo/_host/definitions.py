"""Pickles by value what cannot be imported. It extends cloudpickle, for calls and for results.

rebuilding.py has the functions that these pickles name.
"""

import functools
import marshal
import sys
import typing
from annotationlib import Format, ForwardRef, get_annotations
from collections.abc import Iterator
from types import CellType, CodeType, FunctionType, LazyImportType, ModuleType
from typing import Any

import cloudpickle

from . import rebuilding

_MODULE_ATTRIBUTES = ("__package__", "__name__", "__path__", "__file__")
_FUNCTION_ATTRIBUTES = (
    *("__name__", "__qualname__", "__module__", "__doc__"),
    *("__defaults__", "__kwdefaults__", "__type_params__"),
)
_CACHED_FUNCTION = type(functools.cache(abs))
_DISPATCH_CODE = typing.cast(Any, functools.singledispatch(abs)).__code__
_reduce_class = vars(cloudpickle.cloudpickle)["_dynamic_class_reduce"]
_Base: Any = cloudpickle.Pickler


class DefinitionPickler(_Base):  # type: ignore[misc]
    # Set for a second try, because a class that is only a hint may be what cannot be pickled.
    has_text_hints = False
    # Their definitions are pickled by value, although this process can import them.
    copied_modules: tuple[str, ...] = ()

    def reducer_override(self, obj: Any) -> Any:
        kind = type(obj)
        if kind is CodeType:
            # Since 3.1.3, cloudpickle calls the file of every function "<dynamic-code>", and a
            # traceback then has no source. `marshal` is safe, because both sides have one release.
            return marshal.loads, (marshal.dumps(obj),)
        if kind is ForwardRef:
            # It refers to all variables of its module.
            return ForwardRef, (obj.__forward_arg__,)
        is_copied = is_definition(obj) and getattr(obj, "__module__", "") in self.copied_modules
        if kind in _NAMED_TYPES and (is_copied or not is_importable(obj)):
            return _NAMED_TYPES[kind](obj)
        if _has_fragile_state(kind) and kind not in self.dispatch_table:
            return *(*obj.__reduce_ex__(5), None, None)[:5], rebuilding.set_state
        if is_copied and kind is FunctionType:
            return self._dynamic_function_reduce(obj)
        reduced = (_reduce_class if is_copied else super().reducer_override)(obj)
        if issubclass(kind, type) and reduced is not NotImplemented and len(reduced) > 2:
            attributes = reduced[2][0]
            attributes.pop("__annotations_cache__", None)
            attributes.pop("__annotate__", None)
            if hints := self._get_hints(obj):
                attributes["__annotations__"] = hints
                attributes["__annotate__"] = rebuilding.Hints(hints)
        return reduced

    def reduce_globals(self, function: FunctionType) -> tuple[object, dict[str, Any]]:
        """Returns what stands for the function's globals, and the variables that go into them."""
        own = function.__globals__
        base = self.globals_ref.setdefault(id(own), {})
        base.update({name: own[name] for name in _MODULE_ATTRIBUTES if name in own})
        names = list_names(function.__code__).globals
        return base, {name: resolve(own[name]) for name in names if name in own}

    def _dynamic_function_reduce(self, function: FunctionType) -> Any:
        """Replaces cloudpickle's, which fails for a hint or an import that is deferred."""
        if function.__code__ is _DISPATCH_CODE:
            return _reduce_dispatcher(function)
        if function.__name__ == "__annotate__":
            # `functools.update_wrapper` copies it, with the namespace of its class.
            holder = FunctionType(function.__code__, {}, closure=function.__closure__)
            holder.__annotate__ = function
            return rebuilding.Hints, (self._get_hints(holder),)
        base, variables = self.reduce_globals(function)
        attributes = {name: getattr(function, name) for name in _FUNCTION_ATTRIBUTES}
        attributes["__annotate__"] = rebuilding.Hints(self._get_hints(function))
        cells = dict(list_cells(function.__closure__))
        names = list_names(function.__code__).all
        submodules = list(_find_submodules([*variables.values(), *cells.values()], names))
        state = (attributes, vars(function), variables, cells, submodules)
        arguments = (function.__code__, base)
        return rebuilding.create_function, arguments, state, None, None, rebuilding.fill_function

    def _get_hints(self, owner: Any) -> dict[str, Any]:
        """A hint that cannot be evaluated is sent as text."""
        for form in (Format.VALUE, Format.FORWARDREF, Format.STRING)[2 * self.has_text_hints :]:
            try:
                return get_annotations(owner, format=form)
            except Exception:
                continue
        return {}


class Names(typing.NamedTuple):
    """What some code refers to, with the code that is nested in it."""

    # Including attributes, also such as in `hasattr(settings, "SCALE")`.
    all: frozenset[str]
    globals: tuple[str, ...]
    assigned_globals: frozenset[str]
    imports: frozenset[str]


@functools.lru_cache(4096)
def list_names(code: CodeType) -> Names:
    import dis

    found: dict[str, list[str]] = {}
    names: set[str] = set()
    pending = [code]
    while pending:
        one = pending.pop()
        names.update(one.co_names)
        if "hasattr" in one.co_names or "globals" in one.co_names:
            names.update(value for value in one.co_consts if type(value) is str)
        pending += [value for value in one.co_consts if isinstance(value, CodeType)]
        for instruction in dis.get_instructions(one):
            if instruction.opcode in dis.hasname:
                found.setdefault(instruction.opname, []).append(instruction.argval)
    assigned = [*found.get("STORE_GLOBAL", ()), *found.get("DELETE_GLOBAL", ())]
    # The body of a class has the last two.
    loads = ("LOAD_GLOBAL", "LOAD_NAME", "LOAD_FROM_DICT_OR_GLOBALS")
    used = {name for operation in loads for name in found.get(operation, ())}.union(assigned)
    imports = frozenset(filter(None, found.get("IMPORT_NAME", ())))
    return Names(frozenset(names), tuple(sorted(used)), frozenset(assigned), imports)


def list_cells(closure: tuple[CellType, ...] | None) -> Iterator[tuple[int, object]]:
    for index, cell in enumerate(closure or ()):
        try:
            yield index, cell.cell_contents
        except ValueError:
            continue  # The variable has no value yet.


def resolve(value: Any) -> Any:
    """Carries out a `lazy import`."""
    return value.resolve() if type(value) is LazyImportType else value


def find_name(obj: Any) -> tuple[str, str] | None:
    """Returns the module and the qualified name by which this process has a definition."""
    module = getattr(obj, "__module__", None)
    name = getattr(obj, "__qualname__", None) or getattr(obj, "__name__", None)
    if not isinstance(module, str) or not isinstance(name, str):
        return None
    found: object = sys.modules.get(module)
    for part in name.split("."):
        found = getattr(found, part, None)
    return (module, name) if found is obj else None


def is_importable(obj: object) -> bool:
    module = (find_name(obj) or ["__main__"])[0]
    return module != "__main__" and module not in cloudpickle.list_registry_pickle_by_value()


def _has_fragile_state(kind: type) -> bool:
    """Unpickling asks an empty object for `__setstate__`, on which a `__getattr__` may recurse."""
    if not hasattr(kind, "__getattr__") or issubclass(kind, type | ModuleType):
        return False
    is_plain = kind.__reduce_ex__ is object.__reduce_ex__ and kind.__reduce__ is object.__reduce__
    return is_plain and not hasattr(kind, "__setstate__")


def _find_submodules(values: list[Any], names: frozenset[str]) -> Iterator[ModuleType]:
    """After `import xml.dom`, a function names only `xml`."""
    for value in values:
        if issubclass(type(value), ModuleType):
            found = [sys.modules.get(f"{value.__name__}.{name}") for name in sorted(names)]
            modules = [module for module in found if module and module is not value]
            yield from modules
            longer = [one for one in modules if one.__name__.startswith(f"{value.__name__}.")]
            yield from _find_submodules(longer, names)


def _reduce_cached(function: Any) -> Any:
    state = {name: value for name, value in vars(function).items() if name != "cache_parameters"}
    return rebuilding.create_cached, (function.__wrapped__, function.cache_parameters()), state


def _reduce_dispatcher(function: Any) -> Any:
    arguments, state = (function.__wrapped__,), dict(function.registry)
    return functools.singledispatch, arguments, state, None, None, rebuilding.fill_dispatcher


def _reduce_alias(alias: Any) -> Any:
    from annotationlib import call_evaluate_function

    value = call_evaluate_function(alias.evaluate_value, Format.FORWARDREF)
    arguments = (alias.__module__, alias.__name__, [one.__name__ for one in alias.__type_params__])
    return rebuilding.create_alias, arguments, [value], None, None, rebuilding.fill_alias


# These pickle by their name, which cloudpickle does not change.
_NAMED_TYPES: dict[Any, Any] = {
    _CACHED_FUNCTION: _reduce_cached,
    typing.TypeAliasType: _reduce_alias,
    typing.NewType: lambda obj: (typing.NewType, (obj.__name__, obj.__supertype__)),
    typing.ParamSpec: lambda obj: (typing.ParamSpec, (obj.__name__,)),
    typing.TypeVarTuple: lambda obj: (typing.TypeVarTuple, (obj.__name__,)),
    sentinel: lambda obj: (rebuilding.get_sentinel, (obj.__module__, obj.__name__)),
}


def is_definition(obj: object) -> bool:
    kind = type(obj)
    return kind is FunctionType or kind in _NAMED_TYPES or issubclass(kind, type)
