"""Gives this process the state that its caller had at a submission (../_calls/state.py)."""

import marshal
import os
import sys

from . import namespaces

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from .loading import Loader
    from .variables import Variables


class StateReceiver:
    """Changes only what has changed in the caller, so what a call sets stays for the next."""

    def __init__(self, loader: Loader) -> None:
        self._loader = loader
        self._wire: bytes | int | None = None
        self._applied: dict[str, Any] = {}
        self._variables: Variables | None = None

    def apply(self, wire: bytes | int) -> None:
        """A number names a blob."""
        if wire == self._wire:
            return
        self._wire = None
        state = marshal.loads(wire if isinstance(wire, bytes) else self._loader.read(wire))
        variables = state.pop("variables")
        for name, value in state.items():
            if self._applied.get(name) != value:
                _SETTERS[name](self._loader.read(value) if name == "script" else value)
                self._applied[name] = value
        if variables:
            from .variables import Variables

            self._variables = self._variables or Variables(self._loader)
            self._variables.update(variables)
        self._wire = wire

    def initialize(self, initializer: Callable[..., object], args: tuple[Any, ...]) -> None:
        from .variables import Variables

        self._variables = self._variables or Variables(self._loader)
        self._variables.keep_changes(lambda: namespaces.initialize(initializer, args))

    def require_variables(self) -> None:
        """Must follow the initializer, which may provide what could not be sent."""
        if self._variables:
            self._variables.require_complete()


def _set_argv(argv: list[str]) -> None:
    sys.argv[:] = argv


def _import_script(packed: memoryview) -> None:
    from .script import import_script

    directory = os.getcwd()
    import_script(packed)
    os.chdir(directory)


def _enter(directory: str) -> None:
    try:
        os.chdir(directory)
    except OSError as error:
        problem = f"{os.uname().nodename} cannot enter the caller's directory {directory}"
        raise OSError(f"{problem}: create the pool in that directory") from error


def _set_decimal(fields: dict[str, Any]) -> None:
    import decimal

    traps = [getattr(decimal, name) for name in fields["traps"]]
    decimal.setcontext(decimal.Context(**{**fields, "traps": traps}))


_SETTERS: dict[str, Callable[[Any], object]] = {
    "argv": _set_argv,
    "script": _import_script,
    "directory": _enter,
    "loop": lambda _: namespaces.forget_assignments(),
    "recursionLimit": sys.setrecursionlimit,
    "digitsMax": sys.set_int_max_str_digits,
    "decimal": _set_decimal,
    "numpy": lambda modes: __import__("numpy").seterr(**modes),
}
