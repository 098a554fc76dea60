"""The future of one task, and the iterator over those of an array."""

import time
from collections import deque
from collections.abc import Generator, Iterable, Iterator
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from typing import Any, Generic, Protocol, TypeVar

from .interrupts import Interruptible, cancel_on_interrupt, is_exiting
from .outcomes import Outcome

Value = TypeVar("Value")


class Owner(Interruptible, Protocol):
    """What a future needs of the tracker. These methods are for any thread but the loop's."""

    def has_started(self, future: "CallFuture[Any]") -> bool: ...
    def on_cancelled(self, future: "CallFuture[Any]") -> None: ...
    def cancel_waiting(self, futures: "Iterable[CallFuture[Any]]") -> None: ...


class CallFuture(Future[Value]):
    """A call, or with a `chunksize` above 1 a chunk, whose result is then a list.

    `number` is that of the task or its array. Unlike a pool's future, this one can be cancelled
    while it runs, which kills its task.
    """

    def __init__(self, owner: Owner, task_id: str, number: int, is_chunk: bool) -> None:
        super().__init__()
        self.task_id = task_id
        self.number = number
        self.owner = owner
        self._is_chunk = is_chunk
        self.add_done_callback(CallFuture._on_done)

    def __repr__(self) -> str:
        return f"<CallFuture of task {self.number}, {'done' if self.done() else 'not done'}>"

    def running(self) -> bool:
        """Asks the cluster."""
        return not self.done() and self.owner.has_started(self) and not self.done()

    def result(self, timeout: float | None = None) -> Value:
        self.exception(timeout)
        return super().result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        with cancel_on_interrupt(self.owner):
            return super().exception(timeout)

    def _settle(self, outcome: Outcome) -> None:
        # The future may have been cancelled meanwhile.
        with suppress(InvalidStateError):
            try:
                values: Any = outcome()
            except BaseException as error:
                # The frames are ours, and would keep the pickle in memory.
                self.set_exception(error.with_traceback(None))
            else:
                self.set_result(values if self._is_chunk else values[0])

    @staticmethod
    def _on_done(future: Future[Any]) -> None:
        if future.cancelled() and isinstance(future, CallFuture):
            future.owner.on_cancelled(future)
            # Only this wakes `wait` and `as_completed`.
            future.set_running_or_notify_cancel()


class Results(Iterator[Value], Generic[Value]):
    """Yields an array's values in order, and raises the exception of a call in its place.

    `len` is the number of values left, so `tqdm` can show the progress. `number` is what
    `Executor.fetch` takes, and None for an empty map.
    """

    def __init__(
        self, futures: Iterable[CallFuture[Any]], count: int, until: float | None, is_own: bool
    ) -> None:
        self._futures = deque(futures)
        self.number = self._futures[0].number if self._futures else None
        self._count = count
        self._values = _iterate(self._futures, until, is_own)

    @property
    def futures(self) -> list[CallFuture[Any]]:
        """The futures whose values the iterator has not reached, for `as_completed` and `wait`."""
        return list(self._futures)

    def __repr__(self) -> str:
        done = sum(future.done() for future in self.futures)
        return f"<Results of task {self.number}: {done} of {len(self._futures)} done>"

    def __len__(self) -> int:
        return self._count

    def __next__(self) -> Value:
        # An exception ends the iterator.
        left, self._count = self._count - 1, 0
        value: Value = next(self._values)
        self._count = left
        return value

    def close(self) -> None:
        """As for a pool's generator: once it has started, cancels the calls that still wait."""
        self._values.close()


def _iterate(
    futures: deque[CallFuture[Any]], until: float | None, is_own: bool
) -> Generator[Any, None, None]:
    try:
        while futures:
            value = futures[0].result(None if until is None else until - time.monotonic())
            yield from value if futures.popleft()._is_chunk else [value]
    except KeyboardInterrupt:
        # `result` has dealt with it.
        raise
    except BaseException:
        # Nobody will take the other values, so a pool cancels the calls that have not started. But
        # a notebook that restarts drops its iterators too, and may fetch the values afterwards.
        if futures and is_own and not is_exiting():
            futures[0].owner.cancel_waiting(list(futures))
        raise
