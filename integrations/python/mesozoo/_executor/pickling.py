"""Pickles calls and unpickles results with cloudpickle, and corrects three of its habits."""

import io
import marshal
import pickle
import sys
import weakref
from collections.abc import Callable
from functools import cache
from types import CodeType, FunctionType
from typing import Any

# The classes that this process has sent.
_sent_classes: weakref.WeakSet[type] = weakref.WeakSet()


def dump(value: object) -> bytes:
    """Returns two pickles of one pickler: the value, and those of its parts that `__main__` names.

    The runner gives these parts the same names, so that a call can pickle them in turn, as
    `multiprocessing.Pool` or a checkpoint does.
    """
    buffer = io.BytesIO()
    pickler = _create_pickler_class()(buffer)
    pickler.named = {}
    pickler.dump(value)
    pickler.dump(dict(pickler.named))
    return buffer.getvalue()


@cache
def _create_pickler_class() -> Any:
    # A program that only submits commands works without this package.
    import cloudpickle

    base: Any = cloudpickle.Pickler

    class Pickler(base):  # type: ignore[misc]
        def reducer_override(self, obj: object) -> Any:
            # Since 3.1.3, cloudpickle calls the file of every function "<dynamic-code>", and a
            # traceback then has no source. `marshal` is safe, because both sides have one release.
            if isinstance(obj, CodeType):
                return marshal.loads, (marshal.dumps(obj),)
            if isinstance(obj, type):
                _sent_classes.add(obj)
            is_definition = isinstance(obj, type | FunctionType)
            name = getattr(obj, "__qualname__", "") if is_definition else ""
            if vars(sys.modules["__main__"]).get(name) is obj:
                self.named[name] = obj
            return super().reducer_override(obj)

    return Pickler


class _Unpickler(pickle.Unpickler):
    """Leaves this process's classes as they are.

    If a result has an instance of a class that we have sent, cloudpickle finds the original class,
    and then replaces its methods with the copies that have come back. Those have their own global
    variables, so the class would ignore every later change in the notebook.
    """

    def find_class(self, module: str, name: str) -> Any:
        found: Callable[..., Any] = super().find_class(module, name)
        if name != "_class_setstate" or not module.startswith("cloudpickle"):
            return found

        def set_state_unless_sent(cls: type, state: object) -> Any:
            return cls if cls in _sent_classes else found(cls, state)

        return set_state_unless_sent


def load(pickled: bytes) -> Any:
    return _Unpickler(io.BytesIO(pickled)).load()
