"""The executor's public face: `submit`, `map` and `fetch`."""

from collections.abc import Callable, Iterable
from itertools import islice
from typing import Any

from .._calls import interrupts, pickling
from .._calls.base import BaseExecutor, to_deadline
from .._calls.futures import CallFuture, Results
from .._errors import MesozooError
from .._values import Duration, TaskReference
from .requests import Chunk, build_request
from .tracker import Tracker


class Executor(BaseExecutor[Tracker]):
    """Runs each call as a task, which outlives this process. For short calls, take `Pool`.

    Every call has a process of its own, in which `initializer` runs first. So `max_tasks_per_child`
    and `idle_seconds` have no effect.
    """

    def _create_tracker(self) -> Tracker:
        return Tracker(self._client, self._template)

    def submit[**Arguments, Value](
        self, fn: Callable[Arguments, Value], /, *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> CallFuture[Value]:
        """Returns once the task is accepted. Raises MesozooError, or pickle's errors."""
        call = pickling.dump_call(args, kwargs, self._states.style)
        return self._submit(fn, [[call]], 1, None)[0]

    def map[Value](
        self,
        fn: Callable[..., Value],
        *iterables: Iterable[Any],
        timeout: Duration | None = None,
        chunksize: int = 1,
        buffersize: int | None = None,
    ) -> Results[Value]:
        """Submits one array, with an element for every `chunksize` calls.

        It takes all items at once, so `buffersize` is refused.
        """
        if chunksize < 1:
            raise ValueError("chunksize must be >= 1.")
        if buffersize is not None:
            raise ValueError("buffersize is not supported, because a map is one array")
        until = to_deadline(timeout)
        calls = list(zip(*iterables, strict=False))
        pickled = map(pickling.MapPickler(calls, self._states.style).dump, calls)
        chunks = iter(lambda: list(islice(pickled, chunksize)), [])
        return Results(self._submit(fn, chunks, len(calls), chunksize), len(calls), until, True)

    def fetch(self, task: TaskReference, timeout: Duration | None = None) -> Results[Any]:
        """Returns the values of an earlier `map`, or the one of a `submit`, by the task's number.

        Another process may have submitted it, but as the same user. Ctrl-C does not cancel it.
        """
        self._require_open()
        until = to_deadline(timeout)
        futures, count = self._client._thread.run(self._tracker.fetch(str(task)))
        return Results(futures, count, until, is_own=False)

    def _submit(
        self, fn: Callable[..., object], chunks: Iterable[Chunk], count: int, chunksize: int | None
    ) -> list[CallFuture[Any]]:
        self._require_open()
        if count == 0:
            return []
        with interrupts.cancel_on_interrupt(self._tracker):
            request, pack = build_request(
                self._template, self._tracker.packs, self._states, fn, chunks, count, chunksize
            )
            submission = self._tracker.submit(request, pack)
            try:
                # An interrupt must not abort the request, or its task would run unknown to us.
                return self._client._thread.start(submission).result()
            except MesozooError as error:
                raise error.with_traceback(None) from error.__cause__
