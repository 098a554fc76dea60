"""The futures of calls, and the iterator over those of a map."""

import time
from collections import deque
from collections.abc import Generator, Iterable, Iterator
from concurrent.futures import Future, InvalidStateError
from typing import Any, Protocol

from .interrupts import Interruptible, handle, is_exiting
from .outcomes import Outcome


class Owner(Interruptible, Protocol):
    """What a future needs of its executor. These methods are for any thread but the loop's."""

    def has_started(self, future: Any) -> bool: ...
    def on_cancelled(self, future: Any) -> None: ...
    def cancel_waiting(self, futures: Iterable[Any] | None = None) -> None: ...


class BaseFuture[Value](Future[Value]):
    """Unlike a process pool's future, this one can be cancelled while it runs, which stops it."""

    # Whether the result is a list of a map's values.
    _is_chunk = False

    def __init__(self, owner: Owner) -> None:
        super().__init__()
        self.owner = owner
        self.add_done_callback(BaseFuture._on_done)

    def running(self) -> bool:
        return not self.done() and self.owner.has_started(self) and not self.done()

    def result(self, timeout: float | None = None) -> Value:
        # A context manager would double the cost of this call.
        try:
            return super().result(timeout)
        except KeyboardInterrupt as error:
            if not self.done() or self.cancelled() or error is not super().exception():
                handle(error, self.owner)
            raise

    def exception(self, timeout: float | None = None) -> BaseException | None:
        try:
            return super().exception(timeout)
        except KeyboardInterrupt as error:
            handle(error, self.owner)
            raise

    def _settle(self, outcome: Outcome) -> None:
        try:
            try:
                value = outcome()
            except BaseException as error:
                # The frames are ours, and would keep the pickle in memory.
                self.set_exception(error.with_traceback(None))
            else:
                self.set_result(value)
        except InvalidStateError:
            pass  # The future was cancelled meanwhile.

    @staticmethod
    def _on_done(future: Future[Any]) -> None:
        if future.cancelled() and isinstance(future, BaseFuture):
            future.owner.on_cancelled(future)
            # Only this wakes `wait` and `as_completed`.
            future.set_running_or_notify_cancel()


class CallFuture[Value](BaseFuture[Value]):
    """An executor's call, or with a `chunksize` above 1 a chunk, whose result is then a list.

    `number` is that of the task or its array. `running` asks the cluster, and `cancel` kills the
    task.
    """

    def __init__(self, owner: Owner, task_id: str, number: int, is_chunk: bool) -> None:
        super().__init__(owner)
        self.task_id = task_id
        self.number = number
        self._is_chunk = is_chunk

    def __repr__(self) -> str:
        return f"<CallFuture of task {self.number}, {'done' if self.done() else 'not done'}>"

    def _settle(self, outcome: Outcome) -> None:
        super()._settle(outcome if self._is_chunk else lambda: outcome()[0])


class MapIterator[Value, Item: BaseFuture[Any]](Iterator[Value]):
    """Yields a map's values in order, and raises the exception of a call in its place.

    `len` is the number of values left, so `tqdm` can show the progress.
    """

    def __init__(
        self, futures: Iterable[Item], count: int, until: float | None, is_own: bool
    ) -> None:
        self._futures = deque(futures)
        self._count = count
        self._values = iterate(self._futures, until, is_own)

    @property
    def futures(self) -> list[Item]:
        """The futures whose values the iterator has not reached, for `as_completed` and `wait`."""
        return list(self._futures)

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


class Results[Value](MapIterator[Value, CallFuture[Any]]):
    """An executor's map. `number` is what `Executor.fetch` takes, and None for an empty map."""

    def __init__(
        self, futures: Iterable[CallFuture[Any]], count: int, until: float | None, is_own: bool
    ) -> None:
        super().__init__(futures, count, until, is_own)
        self.number = self._futures[0].number if self._futures else None

    def __repr__(self) -> str:
        done = sum(future.done() for future in self.futures)
        return f"<Results of task {self.number}: {done} of {len(self._futures)} done>"


def iterate[Item: BaseFuture[Any]](
    futures: deque[Item], until: float | None, is_own: bool, more: Iterator[Item] | None = None
) -> Generator[Any]:
    """Takes one future of `more` for each value. Keeps no reference to a value that it yields."""
    try:
        while futures:
            if more and (future := next(more, None)):
                futures.append(future)
                del future
            values = [futures[0].result(None if until is None else until - time.monotonic())]
            if futures.popleft()._is_chunk:
                yield from values.pop()
            else:
                yield values.pop()
    except KeyboardInterrupt:
        # `result` has dealt with it.
        raise
    except BaseException:
        # Nobody will take the other values, so a pool cancels the calls that have not started. But
        # a notebook that restarts drops its iterators too, and may fetch the values afterwards.
        if futures and is_own and not is_exiting():
            futures[0].owner.cancel_waiting(list(futures))
        raise
