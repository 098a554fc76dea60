"""The functions that our pickles name, to find a definition or to build it again."""

import builtins
import sys
from types import CellType, FunctionType

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType
    from typing import Any

_sentinels: dict[tuple[str, str], object] = {}


# The class itself is the value of a variable that does not exist.
class Deleted:
    pass


class Hints:
    """An `__annotate__` function, for hints that are evaluated already."""

    def __init__(self, hints: dict[str, Any]) -> None:
        self._hints = hints

    def __call__(self, form: int) -> dict[str, Any]:
        from annotationlib import Format, annotations_to_string

        return annotations_to_string(self._hints) if form == Format.STRING else dict(self._hints)


def find_definition(module: str, name: str, copy: bytes = b"") -> Any:
    """`copy` is its pickle by value, for a process that fetches the result of another script."""
    found = import_module(module)
    try:
        for part in name.split("."):
            found = getattr(found, part)
    except AttributeError:
        if copy:
            # Only a client gets such a pickle.
            return import_module("mesozoo._calls.pickling").load(copy)
        remedy = "move it into a module, or pass import_script=False"
        raise AttributeError(f"importing {module} has not defined {name}: {remedy}") from None
    return found


def import_module(name: str) -> Any:
    __import__(name)
    return sys.modules[name]


def import_globals(module: str) -> dict[str, Any]:
    return vars(import_module(module))  # type: ignore[no-any-return]


def create_function(code: CodeType, variables: dict[str, Any]) -> FunctionType:
    variables.setdefault("__builtins__", vars(builtins))
    return FunctionType(code, variables, closure=tuple(CellType() for _ in code.co_freevars))


def fill_function(function: Any, state: tuple[Any, ...]) -> None:
    attributes, own, variables, cells, _submodules = state
    for name, value in attributes.items():
        setattr(function, name, value)
    vars(function).update(own)
    for name, value in variables.items():
        if value is Deleted:
            function.__globals__.pop(name, None)
        else:
            function.__globals__[name] = value
    for index, value in cells.items():
        function.__closure__[index].cell_contents = value


def fill_class(cls: type, state: tuple[Any, object, list[str]]) -> None:
    """cloudpickle finds the class that an earlier pickle has brought, and only adds to it."""
    fill, attributes, deleted = state
    for name in deleted:
        assign(cls, name, Deleted)
    fill(cls, attributes)


def assign(owner: object, name: str, value: object) -> None:
    if value is not Deleted:
        setattr(owner, name, value)
    elif name in vars(owner):
        delattr(owner, name)


def set_state(obj: object, state: Any) -> None:
    attributes, slots = state if isinstance(state, tuple) else (state, None)
    if attributes:
        object.__getattribute__(obj, "__dict__").update(attributes)
    for name, value in (slots or {}).items():
        object.__setattr__(obj, name, value)


def create_cached(function: Any, parameters: dict[str, Any]) -> Any:
    from functools import lru_cache

    return lru_cache(**parameters)(function)


def fill_dispatcher(function: Any, registry: dict[type, Any]) -> None:
    for kind, implementation in registry.items():
        function.register(kind, implementation)


def create_alias(module: str, name: str, parameters: list[str]) -> Any:
    """Only the statement defers the value, which may refer to the alias."""
    variables: dict[str, Any] = {"__name__": module}
    exec(f"type {name}{f'[{", ".join(parameters)}]' if parameters else ''} = __value__", variables)
    return variables[name]


def fill_alias(alias: Any, state: list[object]) -> None:
    [alias.evaluate_value.__globals__["__value__"]] = state


def get_sentinel(module: str, name: str) -> object:
    if type(found := getattr(sys.modules.get(module), name, None)) is sentinel:
        return found
    # Type checkers accept only a literal name.
    created = vars(builtins)["sentinel"](name)
    created.__module__ = module
    return _sentinels.setdefault((module, name), created)


def identify_file(path: str) -> tuple[str, int, int]:
    """Mappings share their pages only on one kernel. Over NFS, hosts overwrite each other's."""
    import os

    found = os.stat(path)
    if sys.platform != "linux":
        return sys.platform, found.st_dev, found.st_ino
    with open("/proc/sys/kernel/random/boot_id") as file:
        return file.read(), found.st_dev, found.st_ino


def open_memmap(path: str, identity: object, layout: dict[str, Any], is_memmap: bool) -> Any:
    import os

    import numpy

    if not os.path.exists(path) or identify_file(path) != identity:
        problem = f"the memmap of {path} is writable, but {os.uname().nodename} does not share it"
        remedy = 'open it with mode="r", return the values, or run the calls on its host'
        raise OSError(f"{problem}: {remedy}")
    whole: Any = numpy.memmap(path, mode="r+")
    if not is_memmap:
        return numpy.ndarray(buffer=whole, **layout)
    view = numpy.ndarray.__new__(numpy.memmap, buffer=whole, **layout)
    vars(view).update(vars(whole))
    return view
