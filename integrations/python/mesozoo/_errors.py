"""The module's exceptions. All can be pickled, so that they can leave a pool's worker."""

from typing import Any, Literal

CallFailure = Literal[
    "killed", "memory", "time_limit", "python", "arguments", "lost", "crashed", "result", "deadlock"
]


class MesozooError(Exception):
    """`code` is listed in docs/reference/errors.md. If `definite`, the request had no effect.

    Otherwise, repeating the request with `idempotency_key` is safe, if it has one.
    """

    def __init__(self, code: str, message: str, definite: bool = True) -> None:
        super().__init__(f"{code}: {message}")
        self.code = code
        self.message = message
        self.definite = definite
        self.idempotency_key: str | None = None

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.code, self.message, self.definite), vars(self)


class CallError(Exception):
    """A call has neither returned a value nor raised an exception that could be delivered.

    `kind` says why, and `output` is the end of what its last attempt has printed.
    """

    def __init__(self, kind: CallFailure, task_id: str, message: str, output: str = "") -> None:
        super().__init__(f"{message}\nThe end of its output:\n{output}" if output else message)
        self.kind = kind
        self.task_id = task_id
        self.message = message
        self.output = output

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.kind, self.task_id, self.message, self.output), vars(self)


class RemoteTraceback(Exception):
    """The `__cause__` of an exception that a call has raised: its traceback on the host."""


def is_transient(error: BaseException) -> bool:
    """Whether the same request may succeed later, as in protocol/core/errors.ts."""
    codes = ("UNAVAILABLE", "NOT_LEADER", "TOO_MANY_REQUESTS", "TIMEOUT", "CONNECTION_LOST")
    return isinstance(error, MesozooError) and error.code in codes


def refuse_argument(name: str, problem: str) -> MesozooError:
    return MesozooError("BAD_ARGUMENT", f"{name}: {problem}")
