"""The executor's public face: options, `submit`, `map`, `fetch` and `shutdown`."""

import concurrent.futures
import os
import re
import time
import weakref
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from itertools import islice
from types import TracebackType
from typing import Any, NoReturn, ParamSpec, TypeVar, Unpack

from .._blocking import Client
from .._environment import resolve_directory
from .._errors import MesozooError, refuse_argument
from .._types.requests import Settings, Text
from .._values import Duration, TaskReference, from_keywords, to_json, to_seconds
from . import interrupts
from .futures import CallFuture, Results
from .requests import Chunk, Template, build_request
from .tracker import Tracker

Arguments = ParamSpec("Arguments")
Value = TypeVar("Value")

_MIB_PER_UNIT = {"M": 1, "G": 1024, "T": 1024**2}


class Executor(concurrent.futures.Executor):
    """Runs each call as a task. The first five arguments are those of `ProcessPoolExecutor`.

    Every call has a process of its own, in which `initializer` runs first. So `mp_context` and
    `max_tasks_per_child` have no effect. Without `max_workers`, only the cluster limits the calls.

    - `cpus`, `mem` (MiB, or text such as "4G") and `gpus` are those of each call.
    - `retries` is how often a call that fails or raises is run again.
    - With `here`, calls run in this directory and environment, with this interpreter, on the hosts
      that share the directory. Otherwise they run on any host, with its `python3`.
    - `python` names another interpreter, which must have the same minor release.
    - `scratch` is a directory for large arguments, which the hosts share. The default is the
      working directory.
    - `context` or `client` selects the cluster.
    - `settings` are further fields of `mz.task.submit`, such as `timeout_seconds` or `image`.
    """

    def __init__(
        self,
        max_workers: int | None = None,
        mp_context: object = None,
        initializer: Callable[..., object] | None = None,
        initargs: Iterable[Any] = (),
        *,
        max_tasks_per_child: int | None = None,
        cpus: float | None = None,
        mem: float | str | None = None,
        gpus: int | None = None,
        role: str | None = None,
        retries: int | None = None,
        name: str | None = None,
        here: bool = True,
        python: Text | None = None,
        scratch: Text | None = None,
        context: str | None = None,
        client: Client | None = None,
        **settings: Unpack[Settings],
    ) -> None:
        if max_workers is not None and max_workers <= 0:
            raise ValueError("max_workers must be greater than 0")
        if client and context:
            raise refuse_argument("context", "give either a client or a context, not both")
        if unknown := settings.keys() - Settings.__annotations__.keys():
            raise TypeError(f"Executor() got an unexpected keyword argument {unknown.pop()!r}")
        fields = from_keywords({**settings, "name": name})
        for field in ("resources", "retry", "labels"):
            if not isinstance(fields.get(field, {}), dict):
                raise refuse_argument(field, "expected a dictionary")
        resources = to_json({"cpus": cpus, "mem": _to_mib(mem), "gpus": gpus})
        fields["resources"] = _merge(fields.get("resources", {}), resources, "resources.")
        attempts = to_json({"attempts": None if retries is None else retries + 1})
        fields["retry"] = _merge(fields.get("retry", {}), attempts, "retry.")
        self._template = Template(
            fields=_merge(fields, to_json({"queue": role}), ""),
            here=here,
            python=None if python is None else os.path.expanduser(python),
            scratch=None if scratch is None else _require_directory(scratch),
            initializer=initializer,
            initargs=tuple(initargs),
        )
        self._client = client or Client(context=context)
        self._tracker = Tracker(self._client, max_workers, fields)
        self._is_shut_down = False
        self._close = weakref.finalize(self, _close, self._tracker, self._client, client is None)
        self._close.atexit = False
        interrupts.watch(self._tracker)

    def submit(
        self, fn: Callable[Arguments, Value], /, *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> CallFuture[Value]:
        """Returns once the task is accepted. Raises MesozooError, or pickle's errors."""
        return self._submit(fn, [[(args, kwargs)]], None)[0]

    def map(
        self,
        fn: Callable[..., Value],
        *iterables: Iterable[Any],
        timeout: Duration | None = None,
        chunksize: int = 1,
        buffersize: int | None = None,
    ) -> Results[Value]:
        """Submits one array, with an element for every `chunksize` calls.

        It takes all items at once, so Python 3.14's `buffersize` is refused.
        """
        if chunksize < 1:
            raise ValueError("chunksize must be >= 1.")
        if buffersize is not None:
            raise ValueError("buffersize is not supported, because a map is one array")
        until = None if timeout is None else time.monotonic() + to_seconds(timeout)
        calls = ((args, dict[str, Any]()) for args in zip(*iterables, strict=False))
        chunks = list(iter(lambda: list(islice(calls, chunksize)), []))
        futures = self._submit(fn, chunks, chunksize)
        return Results(futures, sum(map(len, chunks)), until, is_own=True)

    def fetch(self, task: TaskReference, timeout: Duration | None = None) -> Results[Any]:
        """Returns the values of an earlier `map`, or the one of a `submit`, by the task's number.

        Another process may have submitted it, but as the same user. Ctrl-C does not cancel it.
        """
        self._require_open()
        until = None if timeout is None else time.monotonic() + to_seconds(timeout)
        futures, count = self._client._thread.run(self._tracker.fetch(str(task)))
        return Results(futures, count, until, is_own=False)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """`cancel_futures` cancels the calls that have not started."""
        self._is_shut_down = True
        if cancel_futures:
            self._tracker.cancel_waiting()
        if wait:
            with interrupts.cancel_on_interrupt(self._tracker):
                self._tracker.wait_for_all()
        self._close()

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc_val: BaseException | None,
        exc_tb: TracebackType | None,
    ) -> None:
        if isinstance(exc_val, KeyboardInterrupt):
            interrupts.handle(exc_val, self._tracker)
        self.shutdown(wait=not isinstance(exc_val, KeyboardInterrupt))

    def __reduce__(self) -> NoReturn:
        raise TypeError("a call cannot use its caller's executor: create another inside it")

    def _submit(
        self, fn: Callable[..., object], chunks: Sequence[Chunk], chunksize: int | None
    ) -> list[CallFuture[Any]]:
        self._require_open()
        if not chunks:
            return []
        with interrupts.cancel_on_interrupt(self._tracker):
            request = build_request(self._template, fn, chunks, chunksize)
            submission = self._tracker.submit(request, self._template.here, len(chunks))
            try:
                # An interrupt must not abort the request, or its task would run unknown to us.
                return self._client._thread.start(submission).result()
            except MesozooError as error:
                if error.code == "NO_DIRECTORY":
                    error.add_note("If no host shares this directory, use Executor(here=False).")
                raise error.with_traceback(None) from error.__cause__

    def _require_open(self) -> None:
        if self._is_shut_down:
            raise RuntimeError("cannot schedule new futures after shutdown")


def _close(tracker: Tracker, client: Client, is_own_client: bool) -> None:
    """Releases the threads after the last future. The garbage collector calls this too."""
    with suppress(MesozooError):
        closed = client._thread.start(tracker.close())
        if is_own_client:
            closed.add_done_callback(lambda _: client._finalizer())


def _merge(fields: dict[str, Any], options: dict[str, Any], prefix: str) -> dict[str, Any]:
    if twice := fields.keys() & options.keys():
        raise refuse_argument(f"{prefix}{twice.pop()}", "an option sets it too; remove one of them")
    return {**fields, **options}


def _require_directory(path: Text) -> str:
    if not os.path.isdir(directory := resolve_directory(os.path.expanduser(path))):
        raise refuse_argument("scratch", f"there is no directory {directory}")
    return directory


def _to_mib(amount: float | str | None) -> float | None:
    if not isinstance(amount, str):
        return amount
    if found := re.fullmatch(r"(\d+(?:\.\d+)?) ?(?:([MGT])(?:I?B)?)?", amount.upper()):
        return float(found[1]) * _MIB_PER_UNIT[found[2] or "M"]
    raise refuse_argument("mem", f'expected MiB, or text such as "4G", not {amount!r}')
