"""Holds a pool's queue, gives batches to its workers, and settles its futures.

No call passes the master. The state belongs to the event loop's thread, except that any thread
appends to `_waiting`, and `_calls` has a lock.
"""

import asyncio
import concurrent.futures
import mmap
import threading
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from .._blocking import Client
from .._calls.blobs import RecentBlobs
from .._calls.outcomes import Outcome, load_outcome, show_notes, throw
from .._calls.settler import Settler
from .._calls.state import StateSender
from .._calls.template import Template
from .._errors import MesozooError
from .._host.link import INITIALIZER_ID, split_records
from .batches import Batcher
from .calls import Call, Initializer, PoolFuture
from .fleet import FULL_SECONDS, Fleet
from .worker import End, Worker

_KILL_SECONDS = 10
# As for a task, which is held after this many.
_LOSSES_MAX = 5
_EXIT_RAISED = 1
_DAY_SECONDS = 24 * 3600


class Dispatcher:
    def __init__(self, client: Client, template: Template) -> None:
        self.recent = RecentBlobs()
        # Set by the first submission.
        self.initializer: Initializer | None = None
        self.states: StateSender | None = None
        # Creates the exception of every call, once the pool can run none.
        self.create_broken_error: Callable[[], BaseException] | None = None
        self._thread = client._thread
        self._template = template
        self._waiting: deque[Call] = deque()
        self._batcher = Batcher(self._waiting, template)
        self._fleet = Fleet(client, template, self)
        self._settler = Settler()
        # The calls whose futures are not done.
        self._calls: dict[int, Call] = {}
        self._calls_changed = threading.Condition()
        self._cancelled: list[Call] = []
        self._is_woken = False
        self._is_closing = False
        self._is_idle = asyncio.Event()

    # These methods are for the callers' threads.

    def submit(self, calls: Sequence[Call]) -> None:
        """Never blocks. Raises BAD_REQUEST if the client is closed, or in a forked process."""
        self._thread.require_usable()
        with self._calls_changed:
            # In this order, Ctrl-C cannot leave a call that is awaited but never runs.
            self._waiting.extend(calls)
            self._calls.update((call.id, call) for call in calls)
        self._wake()

    def has_started(self, future: PoolFuture[Any]) -> bool:
        call = future.call
        return call is not None and call.worker is not None

    def on_cancelled(self, future: PoolFuture[Any]) -> None:
        if call := future.call:
            self._cancelled.append(call)
            self._forget([call])
            self._wake()

    def cancel_waiting(self, futures: Iterable[PoolFuture[Any]] | None = None) -> None:
        """Cancels these calls, or all, unless they have started. Never blocks."""
        chosen = list(self._calls.values()) if futures is None else [one.call for one in futures]
        calls = [call for call in chosen if call]
        # As in a process pool, the first call has started once a process is starting for it.
        if futures is None and calls and not any(one.ready_at for one in list(self._fleet.workers)):
            self._call_soon(partial(self._recall_unless_starting, calls.pop(0)))
        for call in calls:
            call.is_unwanted = True
        self._call_soon(partial(self._recall, calls))

    def cancel_all(self) -> None:
        calls = list(self._calls.values())
        # No further call may start while the futures are being cancelled.
        for call in calls:
            call.is_unwanted = True
        for call in calls:
            call.future.cancel()
        with suppress(MesozooError, TimeoutError, concurrent.futures.CancelledError):
            self._thread.start(self._fleet.wait_for_recalls()).result(_KILL_SECONDS)

    def count_unsettled(self) -> int:
        # A future is still listed for a moment after its caller has got the result.
        return sum(not call.future.done() for call in list(self._calls.values()))

    def is_in_callback(self) -> bool:
        return self._settler.is_current_thread

    def wait_for_all(self) -> None:
        if not self.is_in_callback():
            with self._calls_changed:
                self._calls_changed.wait_for(lambda: not self._calls)

    def release_at_exit(self) -> None:
        problem = "cannot schedule new futures after interpreter shutdown"
        self.create_broken_error = partial(RuntimeError, problem)
        with suppress(MesozooError, TimeoutError, concurrent.futures.CancelledError):
            self._thread.start(self._fleet.release()).result(_KILL_SECONDS)

    def _wake(self) -> None:
        try:
            if not self._is_woken:
                self._is_woken = True
                self._call_soon(self._on_woken)
        except KeyboardInterrupt:
            self._is_woken = False
            raise

    def _call_soon(self, callback: Callable[[], object]) -> None:
        with suppress(RuntimeError):  # The client has been closed.
            self._thread.loop.call_soon_threadsafe(callback)

    def _forget(self, calls: Iterable[Call]) -> None:
        with self._calls_changed:
            for call in calls:
                self._calls.pop(call.id, None)
                # The user's future must not keep the arguments.
                call.future.call = None
            if not self._calls:
                self._calls_changed.notify_all()
                if self._is_closing:
                    self._call_soon(self._is_idle.set)

    # These run on the settler's thread.

    def _settle(self, outcomes: list[tuple[Call, Outcome]]) -> None:
        settled: list[Call] = []
        try:
            while outcomes:
                call, outcome = outcomes.pop()
                settled.append(call)
                call.future._settle(outcome)
        finally:
            self._forget(settled)
            # A callback has called sys.exit.
            self._post(outcomes[::-1])

    # The others run on the event loop.

    async def close(self) -> None:
        self._is_closing = True
        if self._calls:
            await self._is_idle.wait()
        await self._fleet.close()
        self._settler.stop()

    def advance(self) -> None:
        if create_error := self.create_broken_error:
            self.fail_waiting(lambda _: create_error())
        if self._waiting:
            workers = [worker for worker in self._fleet.workers if worker.takes_calls]
            if unwanted := self._batcher.distribute(workers, len(self._fleet.workers)):
                self._cancel(unwanted)
        self._fleet.adjust(len(self._waiting))

    def get_next(self) -> Call:
        return self._waiting[0]

    def get_initializer(self) -> Initializer:
        assert self.initializer
        return self.initializer

    def on_fleet_empty(self) -> None:
        self.recent.clear()
        if self.states:
            self.states.forget()

    def _on_woken(self) -> None:
        self._is_woken = False
        if cancelled := [self._cancelled.pop() for _ in range(len(self._cancelled))]:
            self._recall(cancelled)
        self.advance()

    def _recall(self, calls: list[Call]) -> None:
        """Removes calls that are cancelled or unwanted from the queue, and from their workers."""
        stopped: dict[Worker, list[int]] = {call.worker: [] for call in calls if call.worker}
        for call in calls:
            if call.worker and call.future.cancelled():
                stopped[call.worker].append(call.id)
            call.is_unwanted = True
        for worker, ids in stopped.items():
            worker.recall(ids)
        if any(call.worker is None for call in calls):
            # Other threads append meanwhile, so the queue is changed only at its left end.
            queue = [self._waiting.popleft() for _ in range(len(self._waiting))]
            self.on_returned(queue)

    def _recall_unless_starting(self, call: Call) -> None:
        def check() -> None:
            if all(worker.is_waiting for worker in self._fleet.workers):
                self._recall([call])

        self._thread.loop.call_later(FULL_SECONDS, check)

    def _cancel(self, calls: list[Call]) -> None:
        self._settler.post(lambda: [call.future.cancel() for call in calls])

    def on_returned(self, calls: list[Call]) -> None:
        self._waiting.extendleft(call for call in reversed(calls) if not call.is_unwanted)
        if unwanted := [call for call in calls if call.is_unwanted]:
            self._cancel(unwanted)

    def on_measured(self, call: Call, seconds: float) -> None:
        self._batcher.record(call, seconds)

    def on_results(self, worker: Worker, ids: list[int], records: bytearray) -> None:
        view = memoryview(records)
        outcomes: list[tuple[Call, Outcome]] = []
        for call_id, bounds in zip(ids, split_records(records), strict=False):
            if call_id == INITIALIZER_ID:
                return self._on_initializer_result(worker, view, bounds)
            call = worker.release(call_id)
            worker.answer_count += 1
            if not (bounds[0] and self._retry(call, _EXIT_RAISED)):
                pickled = view[bounds[1] : bounds[2]]
                stored = worker.inbox.map_outcome(pickled) if worker.inbox else None
                outcomes.append((call, partial(_load, call, worker, view, stored, *bounds)))
        self._post(outcomes)

    def _on_initializer_result(
        self, worker: Worker, records: memoryview, bounds: tuple[bool, int, int, int]
    ) -> None:
        has_raised, start, middle, end = bounds
        if end > middle:
            context = next(iter(worker.calls.values())).function.context
            self._settler.post(lambda: context.run(show_notes, records[middle:end]))
        worker.on_initialized()
        if has_raised:
            pickled = bytes(records[start:middle])
            self.create_broken_error = partial(_create_broken_error, pickled, worker.task_id)

    def on_late(self, worker: Worker, call: Call) -> None:
        seconds = self._template.fields["timeoutSeconds"]
        self._fail(call, worker, End("time_limit", f"ran out of time: its limit is {seconds:g} s"))

    def on_worker_ended(self, worker: Worker, end: End) -> None:
        calls = [worker.release(one) for one in list(worker.calls)]
        requeue = self._template.fields.get("requeue")
        if (end.is_interruption and requeue is not False) or (end.is_ours and requeue):
            for call in calls:
                call.losses += end.is_loss
            self.on_returned([call for call in calls if call.losses < _LOSSES_MAX])
            calls = [call for call in calls if call.losses >= _LOSSES_MAX]
        elif len(calls) > 1 and not end.is_ours:
            for call in calls:
                call.is_suspect = True
            return self.on_returned(calls)
        for call in calls:
            self._fail(call, worker, end)

    def fail_waiting(self, create_error: Callable[[Call], BaseException]) -> None:
        """`create_error` runs on the settler's thread."""
        calls = [self._waiting.popleft() for _ in range(len(self._waiting))]
        self._post([(call, partial(_fail_with, create_error, call)) for call in calls])

    def abandon(self, error: BaseException) -> None:
        """Fails every call, because the client is closed or its login was revoked."""
        self.create_broken_error = lambda: error
        self._waiting.clear()
        self._post([(call, partial(throw, error)) for call in list(self._calls.values())])

    def _fail(self, call: Call, worker: Worker, end: End) -> None:
        if not self._retry(call, end.exit_code):
            self._post([(call, partial(throw, end.to_error(call, worker)))])

    def _retry(self, call: Call, exit_code: int | None) -> bool:
        """Counts a failure, and returns whether the call will run again, as a task would."""
        retry = self._template.fields["retry"]
        call.failures += 1
        if call.failures >= retry.get("attempts", 1) or call.future.cancelled():
            return False
        if exit_code in retry.get("nonRetryableExitCodes", ()):
            return False
        delay = retry.get("delaySeconds", 1)
        for _ in range(call.failures - 1):
            delay = min(delay * retry.get("backoffFactor", 1), _DAY_SECONDS)
        delay = min(delay, retry.get("maxDelaySeconds", _DAY_SECONDS))
        self._thread.loop.call_later(delay, self._on_delay_over, call)
        self._fleet.delayed_count += 1
        return True

    def _on_delay_over(self, call: Call) -> None:
        self._fleet.delayed_count -= 1
        self.on_returned([call])
        self.advance()

    def _post(self, outcomes: list[tuple[Call, Outcome]]) -> None:
        if outcomes:
            self._settler.post(partial(self._settle, outcomes[::-1]))


def _load(
    call: Call,
    worker: Worker,
    records: memoryview,
    stored: mmap.mmap | None,
    has_raised: bool,
    start: int,
    middle: int,
    end: int,
) -> Any:
    try:
        if end > middle:
            call.function.context.run(show_notes, records[middle:end])
        pickled = memoryview(stored) if stored else records[start:middle]
        return load_outcome(has_raised, pickled, worker.task_id, worker.name_call(call))
    finally:
        if stored:
            stored.madvise(mmap.MADV_REMOVE)


def _fail_with(create_error: Callable[[Call], BaseException], call: Call) -> None:
    raise create_error(call)


def _create_broken_error(pickled: bytes, task_id: str) -> BaseException:
    from concurrent.futures.process import BrokenProcessPool

    cause: BaseException | None = None
    try:
        load_outcome(True, pickled, task_id, "the start of a worker")
    except BaseException as raised:
        cause = raised.with_traceback(None)
    problem = f"a worker's import or initializer has raised {type(cause).__name__}: {cause}"
    error = BrokenProcessPool(problem)
    error.__cause__ = cause
    return error
