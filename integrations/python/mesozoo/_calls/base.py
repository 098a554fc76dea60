"""What `Executor` and `Pool` have in common: their options, `share` and `shutdown`."""

import concurrent.futures
import operator
import os
import time
import weakref
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from types import TracebackType
from typing import Any, NoReturn, Protocol, Unpack

from .._blocking import Client
from .._environment import resolve_directory
from .._errors import MesozooError, refuse_argument
from .._types.requests import Settings, Text
from .._values import Duration, from_keywords, to_json, to_seconds
from . import interrupts
from .futures import Owner
from .limits import to_mib
from .pickling import Shared, Style
from .script import find_script, is_imported_here
from .state import StateSender
from .template import Template


class Closable(Owner, Protocol):
    def is_in_callback(self) -> bool:
        """Whether this thread settles the futures, and so cannot wait for them."""
        ...

    async def close(self) -> None:
        """Waits until all futures are done, and then releases everything."""


class BaseExecutor[Tracking: Closable](concurrent.futures.Executor):
    # Whether a call's writes to a memmap among its arguments reach the file.
    _shares_files = False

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
        import_script: bool = True,
        show_output: bool = False,
        idle_seconds: Duration = 30,
        context: str | None = None,
        client: Client | None = None,
        **settings: Unpack[Settings],
    ) -> None:
        """The first five arguments are those of `ProcessPoolExecutor`; `mp_context` has no effect.

        Without `max_workers`, only the cluster limits how many calls run at once.

        - `cpus`, `mem` (MiB, or text such as "4G") and `gpus` are those of each call.
        - `retries` is how often a call that fails or raises is run again.
        - With `here`, calls run in this directory and environment, with this interpreter, on the
          hosts that share the directory. Otherwise they run on any host, with its `python3`.
        - `python` names another interpreter, which must have the same minor release.
        - `scratch` is a directory for an `Executor`'s large arguments, which the hosts share. The
          default is the working directory.
        - With `import_script`, calls that run in this environment import a script that has a
          `__main__` guard, as those of a process pool do.
        - `show_output` prints here what each call has printed, when it ends.
        - `idle_seconds` is how long a `Pool` keeps a worker without calls.
        - `context` or `client` selects the cluster.
        - `settings` are further fields of `mz.task.submit`, such as `timeout_seconds` or `image`.
        """
        if max_workers is not None and operator.index(max_workers) <= 0:
            raise ValueError("max_workers must be greater than 0")
        if initializer is not None and not callable(initializer):
            raise TypeError("initializer must be a callable")
        if not isinstance(max_tasks_per_child, int | None):
            raise TypeError("max_tasks_per_child must be an integer")
        if max_tasks_per_child is not None and max_tasks_per_child <= 0:
            raise ValueError("max_tasks_per_child must be >= 1")
        if not to_seconds(idle_seconds) >= 0:
            raise refuse_argument("idle_seconds", "expected a number from 0")
        if client and context:
            raise refuse_argument("context", "give either a client or a context, not both")
        if unknown := settings.keys() - Settings.__annotations__.keys():
            problem = f"got an unexpected keyword argument {unknown.pop()!r}"
            raise TypeError(f"{type(self).__name__}() {problem}")
        fields = from_keywords({**settings, "name": name})
        for field in ("resources", "retry", "labels"):
            if not isinstance(fields.get(field, {}), dict):
                raise refuse_argument(field, "expected a dictionary")
        resources = to_json({"cpus": cpus, "mem": to_mib(mem), "gpus": gpus})
        fields["resources"] = _merge(fields.get("resources", {}), resources, "resources.")
        attempts = to_json({"attempts": None if retries is None else retries + 1})
        fields["retry"] = _merge(fields.get("retry", {}), attempts, "retry.")
        self._template = Template(
            fields=_merge(fields, to_json({"queue": role}), ""),
            here=here and not fields.keys() & {"source", "sourceOf"},
            python=None if python is None else os.path.expanduser(python),
            scratch=None if scratch is None else _require_directory(scratch),
            initializer=initializer,
            initargs=tuple(initargs),
            max_workers=max_workers,
            calls_per_process=max_tasks_per_child,
            shows_output=show_output,
            idle_seconds=to_seconds(idle_seconds),
        )
        self._imports_script = import_script and self._template.has_own_python
        self._is_shut_down = False
        self._given_client, self._context = client, context
        self._check_settings()
        # A worker that imports the script rarely uses its executors, and may have no login.
        if not is_imported_here():
            _ = self._tracker

    @cached_property
    def _client(self) -> Client:
        return self._given_client or Client(context=self._context)

    @cached_property
    def _tracker(self) -> Tracking:
        # All calls get the same snapshot, whenever their tasks start.
        if "source" in (fields := self._template.fields):
            fields = {**fields, "source": self._client.upload(fields["source"])}
            self._template = replace(self._template, fields=fields)
        tracker, is_own_client = self._create_tracker(), self._given_client is None
        self._close = weakref.finalize(self, _close, tracker, self._client, is_own_client)
        self._close.atexit = False
        interrupts.watch(tracker)
        return tracker

    @cached_property
    def _states(self) -> StateSender:
        """The first submission decides whether the calls import the script."""
        script = find_script()
        style = Style(script if self._imports_script else None, self._shares_files)
        has_directory = not self._template.fields.keys().isdisjoint(["cwd", "image"])
        return StateSender(style, self._template.here and not has_directory)

    def _check_settings(self) -> None:
        """Refuses what the cluster will not see."""

    def _create_tracker(self) -> Tracking:
        raise NotImplementedError

    @property
    def _max_workers(self) -> int:
        """Dask reads this, as the number of calls that it may submit at once."""
        return self._template.max_workers or count_slots(self._client, self._template.cpus)

    def share(self, value: object) -> Any:
        """Pickles the value once, and returns a handle, for which a call gets the value.

        The calls of a worker get the same object, so they must not change it. Its large arrays are
        read-only there. The handle may be inside an argument or a function.
        """
        return Shared(value, self._states.style)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """`cancel_futures` cancels the calls that have not started."""
        self._is_shut_down = True
        if "_tracker" not in vars(self):
            return
        if cancel_futures:
            self._tracker.cancel_waiting()
        if wait:
            with interrupts.cancel_on_interrupt(self._tracker):
                self._tracker.wait_for_all()
        closed = self._close()
        if wait and closed and not self._tracker.is_in_callback():
            with suppress(concurrent.futures.CancelledError):  # The client has been closed.
                closed.result()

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

    def _require_open(self) -> None:
        if self._is_shut_down:
            raise RuntimeError("cannot schedule new futures after shutdown")


def count_slots(client: Client, cpus: float) -> int:
    """Returns how many calls with these cpus fill the cluster."""
    total = client.request("cluster.overview", {}, idempotent=True)["resources"]["total"]
    return max(1, round(total.get("cpus", 0) / (cpus or 1)))


def to_deadline(timeout: Duration | None) -> float | None:
    return None if timeout is None else time.monotonic() + to_seconds(timeout)


def _close(
    tracker: Closable, client: Client, is_own_client: bool
) -> concurrent.futures.Future[None] | None:
    """Releases the threads after the last future. The garbage collector calls this too."""
    with suppress(MesozooError):
        closed = client._thread.start(tracker.close())
        if is_own_client:
            closed.add_done_callback(lambda _: client._finalizer())
        return closed
    return None


def _merge(fields: dict[str, Any], options: dict[str, Any], prefix: str) -> dict[str, Any]:
    if twice := fields.keys() & options.keys():
        raise refuse_argument(f"{prefix}{twice.pop()}", "an option sets it too; remove one of them")
    return {**fields, **options}


def _require_directory(path: Text) -> str:
    if not os.path.isdir(directory := resolve_directory(os.path.expanduser(path))):
        raise refuse_argument("scratch", f"there is no directory {directory}")
    return directory
