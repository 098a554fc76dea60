"""The global variables of functions that were pickled by value, such as those of a notebook.

Each pickle brings the present values of the variables that its functions use. As in a process pool,
all functions of a module share them here. So a pickle must not undo what the initializer or an
earlier call has stored in them.
"""

import sys
import warnings

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

_MISSING = object()


class _Namespace:
    def __init__(self, variables: dict[str, Any]) -> None:
        self.variables = variables
        # The values that pickles have brought. Any other was assigned on this host.
        self.received = dict(variables)
        # The last value that a pickle has brought for each variable, or else its type.
        self.brought: dict[str, object] = {}
        # The variables that the initializer has set.
        self.initialized: set[str] = set()

    def list_own(self) -> dict[str, Any]:
        received = self.received
        items = list(self.variables.items())
        return {name: value for name, value in items if received.get(name, _MISSING) is not value}


_namespaces: dict[str, _Namespace] = {}
# While a pickle is being loaded: the variables to restore afterwards.
_saved: dict[_Namespace, dict[str, Any]] = {}
# The attributes that the initializer has assigned to classes.
_class_attributes: list[tuple[type, str, object]] = []
# Grows with each pickle that has changed variables.
version = 0
# By a variable of the imported script: why its statement was skipped (script.py).
skipped: dict[str, str] = {}


def get_namespace(module: str, attributes: dict[str, Any]) -> dict[str, Any]:
    """Pickles call this for the globals of a function. `restore_own` must follow."""
    if (namespace := _namespaces.get(module)) is None:
        variables = vars(sys.modules["__main__"]) if module == "__main__" else {}
        namespace = _namespaces[module] = _Namespace(variables)
    if namespace not in _saved:
        _saved[namespace] = namespace.list_own()
    namespace.variables.update(attributes)
    return namespace.variables


def restore_own() -> None:
    global version
    if not _saved:
        return
    version += 1
    changed: list[str] = []
    while _saved:
        namespace, own = _saved.popitem()
        for name, value in list(namespace.variables.items()):
            before = own.get(name, namespace.received.get(name, _MISSING))
            if value is not before or (name not in own and name not in namespace.brought):
                mark = value if type(value) in (bool, int, str) else type(value)
                mark = value.hex() if type(value) is float else mark
                if name in own and namespace.brought.get(name, mark) != mark:
                    changed.append(name)
                namespace.brought[name] = mark
        namespace.variables.update(own)
        items = list(namespace.variables.items())
        namespace.received = {name: value for name, value in items if name not in own}
    for cls, name, value in _class_attributes:
        setattr(cls, name, value)
    for name in changed:
        warn_of_own_value(name)


def warn_of_own_value(name: str) -> None:
    problem = f"the script has changed {name}, but a worker keeps the value that it has assigned"
    remedy = "pass the value as an argument, or create another pool"
    warnings.warn(f"{problem}: {remedy}", RuntimeWarning, stacklevel=1)


def forget_assignments() -> None:
    """Lets the next pickles replace what calls have assigned, as joblib's next loop expects."""
    global version
    version += 1
    for namespace in _namespaces.values():
        own = namespace.list_own().items()
        namespace.received.update(item for item in own if item[0] not in namespace.initialized)


def initialize(initializer: Callable[..., object], args: tuple[Any, ...]) -> None:
    """Runs the initializer, and keeps the variables that it has changed in place, too."""
    variables = [(one, *item) for one in _namespaces.values() for item in one.received.items()]
    classes = {value: dict(vars(value)) for *_, value in variables if isinstance(value, type)}
    checksums = [
        (namespace, name, value, Checksum(value, sys.maxsize))
        for namespace, name, value in variables
        if not name.startswith("__") and not isinstance(value, type | type(sys) | type(initialize))
    ]
    initializer(*args)
    for namespace, name, value, before in checksums:
        if not before.matches(value):
            del namespace.received[name]
    for namespace in _namespaces.values():
        namespace.initialized = set(namespace.list_own())
    for cls, attributes in classes.items():
        for name, value in vars(cls).items():
            if attributes.get(name, _MISSING) is not value and not name.startswith("__"):
                _class_attributes.append((cls, name, value))


class Checksum:
    """Of a value's pickle. It stops at `limit`, because the value may now hold a whole model."""

    def __init__(self, value: object, limit: int) -> None:
        from .results import dump_value

        self.size = self.crc32 = 0
        self._limit = limit
        try:
            dump_value(value, self, False)
        except Exception:
            self.size = -1
        del self._limit

    def matches(self, value: object) -> bool:
        return vars(Checksum(value, self.size + 1)) == vars(self)

    def write(self, data: bytes) -> None:
        import pickle
        import zlib

        view = pickle.PickleBuffer(data).raw()
        self.size += len(view)
        if self.size > self._limit:
            raise OverflowError
        self.crc32 = zlib.crc32(view, self.crc32)
