"""A pool's call, from its submission until its future is done."""

import contextvars
import itertools
from collections.abc import Callable
from typing import Any

from .._calls.blobs import Blob
from .._calls.futures import BaseFuture, Owner
from .._calls.pickling import Pickled
from .._calls.state import State, StateSender
from .._calls.template import name_function

# The state of the first submission, and the initializer with its arguments.
Initializer = tuple[State, Pickled]

_ids = itertools.count(1)


class Function:
    """What the calls of one `submit` or `map` share."""

    __slots__ = ("context", "key", "name", "pickled")

    def __init__(self, function: Callable[..., object], states: StateSender) -> None:
        self.name = name_function(function)
        # Functions with the same key are expected to take equally long.
        self.key = getattr(function, "__code__", self.name)
        self.pickled = states.dump_function(function)
        # Jupyter finds the cell that a warning or output belongs to by this.
        self.context = contextvars.copy_context()


class PoolFuture[Value](BaseFuture[Value]):
    """`running` is true from when the call is sent to a worker."""

    call: Call | None = None


class Call:
    __slots__ = (
        "arguments",
        "failures",
        "function",
        "future",
        "id",
        "is_suspect",
        "is_unwanted",
        "losses",
        "seconds",
        "state",
        "worker",
    )

    def __init__(self, owner: Owner, function: Function, arguments: Pickled, state: State) -> None:
        self.id = next(_ids)
        self.function = function
        self.arguments = arguments
        self.state = state
        self.future = PoolFuture[Any](owner)
        self.future.call = self
        # The worker that has it, and how long it was expected to take there.
        self.worker: Any = None
        self.seconds = 0.0
        self.failures = 0
        # How often its host has crashed.
        self.losses = 0
        # It was among several calls of a worker that died without saying which had started.
        self.is_suspect = False
        # It is cancelled unless it has started.
        self.is_unwanted = False

    def list_blobs(self) -> tuple[Blob, ...]:
        return self.function.pickled.blobs + self.arguments.blobs + self.state.blobs
