"""The pool's public face: `submit` and `map`."""

import atexit
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Any, overload

from .._calls import interrupts, pickling
from .._calls.base import BaseExecutor, to_deadline
from .._calls.futures import MapIterator, iterate
from .._calls.limits import check_call_settings
from .._calls.state import State
from .._values import Duration
from .calls import Call, Function, PoolFuture
from .dispatcher import Dispatcher

# A map hands its calls over in parts, so that workers begin while it still pickles.
_CALLS_PER_PART = 256
_ROOTS_MAX = 64

_dispatchers = weakref.WeakSet[Dispatcher]()


class Pool(BaseExecutor[Dispatcher]):
    """Runs calls on workers, which are tasks that stay while there are calls.

    A worker runs `initializer` once, and then one call at a time. The calls end with this process;
    for calls that must outlive it, take `Executor`.
    """

    def _check_settings(self) -> None:
        check_call_settings(self._template.fields)

    def _create_tracker(self) -> Dispatcher:
        dispatcher = Dispatcher(self._client, self._template)
        _dispatchers.add(dispatcher)
        return dispatcher

    def submit[**Arguments, Value](
        self, fn: Callable[Arguments, Value], /, *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> Future[Value]:
        """Only pickles, and does not wait for the cluster. Any failure is the future's."""
        dump = partial(pickling.dump_call, args, kwargs, self._states.style)
        [future] = self._submit(_Submission(self, fn), [dump])
        return future

    @overload
    def map[Value](
        self,
        fn: Callable[..., Value],
        *iterables: Iterable[Any],
        timeout: Duration | None = None,
        chunksize: int = 1,
        buffersize: None = None,
    ) -> MapIterator[Value, PoolFuture[Value]]: ...

    @overload
    def map[Value](
        self,
        fn: Callable[..., Value],
        *iterables: Iterable[Any],
        timeout: Duration | None = None,
        chunksize: int = 1,
        buffersize: int | None = None,
    ) -> Iterator[Value]: ...

    def map[Value](
        self,
        fn: Callable[..., Value],
        *iterables: Iterable[Any],
        timeout: Duration | None = None,
        chunksize: int = 1,
        buffersize: int | None = None,
    ) -> Iterator[Value]:
        """The pool forms batches by itself, so `chunksize` has no effect.

        With `buffersize`, it takes only so many items ahead of the values that you have taken.
        """
        if chunksize < 1:
            raise ValueError("chunksize must be >= 1.")
        if not isinstance(buffersize, int | None):
            raise TypeError("buffersize must be an integer or None")
        if buffersize is not None and buffersize < 1:
            raise ValueError("buffersize must be None or > 0")
        until = to_deadline(timeout)
        submission = _Submission(self, fn)
        style = self._states.style
        items = zip(*iterables, strict=False)
        futures: list[PoolFuture[Value]] = []
        with interrupts.cancel_on_interrupt(self._tracker):
            calls = list(islice(items, buffersize))
            dump = pickling.MapPickler(calls, style).dump
            for start in range(0, len(calls), _CALLS_PER_PART):
                part = calls[start : start + _CALLS_PER_PART]
                futures += self._submit(submission, [partial(dump, args) for args in part])
        if buffersize is None:
            return MapIterator(futures, len(futures), until, is_own=True)
        more = (
            self._submit(submission, [partial(pickling.dump_call, one, {}, style)])[0]
            for one in items
        )
        return iterate(deque(futures), until, True, more)

    def _submit(
        self, submission: _Submission, dumps: list[Callable[[], pickling.Pickled]]
    ) -> list[PoolFuture[Any]]:
        self._require_open()
        dispatcher = self._tracker
        futures: list[PoolFuture[Any]] = []
        calls: list[Call] = []
        for dump in dumps:
            try:
                call = submission.create_call(dump)
            except Exception as error:
                futures.append(PoolFuture(dispatcher))
                futures[-1].set_exception(error)
                continue
            calls.append(call)
            futures.append(call.future)
        if calls and (blobs := calls[-1].list_blobs()):
            dispatcher.recent.keep(blobs)
        dispatcher.submit(calls)
        return futures


class _Submission:
    """Gives all calls of a `submit` or `map` the same function and the same modules."""

    def __init__(self, pool: Pool, function: Callable[..., object]) -> None:
        pool._require_open()
        self._dispatcher = dispatcher = pool._tracker
        if dispatcher.create_broken_error:
            raise dispatcher.create_broken_error()
        self._states = states = dispatcher.states = pool._states
        self._callable = function
        self._function: Function | None = None
        self._state: State | None = None
        self._roots: dict[int, object] = {}
        # By now the script has defined what the initializer refers to.
        if dispatcher.initializer is None:
            template = pool._template
            pickled = pickling.dump([template.initializer, template.initargs], states.style)
            dispatcher.initializer = (states.take(pickled.roots, pickled.imports), pickled)
        self._imports = dispatcher.initializer[1].imports

    def create_call(self, dump: Callable[[], pickling.Pickled]) -> Call:
        """Raises pickle's errors."""
        arguments = dump()
        if self._function is None:
            self._function = Function(self._callable, self._states)
            self._imports |= self._function.pickled.imports
        is_new = arguments.roots and any(id(root) not in self._roots for root in arguments.roots)
        if self._state is None or is_new or not arguments.imports <= self._imports:
            # Each item of a map may have a function of its own.
            kept = list(self._roots.values()) if len(self._roots) < _ROOTS_MAX else []
            roots = [*kept, *self._function.pickled.roots, *arguments.roots]
            self._roots = {id(root): root for root in roots}
            self._imports |= arguments.imports
            self._state = self._states.take(roots, self._imports)
        return Call(self._dispatcher, self._function, arguments, self._state)


@atexit.register
def _release_workers() -> None:
    """Runs after the wait for the calls (interrupts.py), and after the program's threads."""
    for dispatcher in list(_dispatchers):
        with suppress(KeyboardInterrupt):
            dispatcher.release_at_exit()
