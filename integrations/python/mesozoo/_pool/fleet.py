"""Starts and ends a pool's workers: more while calls wait, fewer when idle or when others wait."""

import asyncio
import contextvars
import math
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, Protocol

from .._blocking import Client
from .._calls import deadlocks
from .._calls.template import Template
from .._environment import resolve_directory
from .._errors import MesozooError
from .._waits import WaitReporter
from . import lease, local
from .calls import Call, Initializer
from .turns import WORKER_LABEL, Turns
from .worker import End, Listener, Worker

_TICK_SECONDS = 0.5
# Without `max_workers`, at most as many workers start at once as run, but within these bounds.
_STARTS_MIN, _STARTS_MAX = 4, 64
# If a worker has been queued for this long, further ones would only queue too.
FULL_SECONDS = 1
# After a worker has failed to start although others run.
_START_PAUSE_SECONDS = 5
_GRACE_SECONDS = 3
# The default wait of a task with retries.
_UNREACHABLE_SECONDS = 300
_POLL_SECONDS = 0.01


class Owner(Listener, Protocol):
    def get_next(self) -> Call: ...
    def get_initializer(self) -> Initializer: ...
    def on_worker_ended(self, worker: Worker, end: End) -> None: ...
    def on_fleet_empty(self) -> None: ...
    def fail_waiting(self, create_error: Callable[[Call], BaseException]) -> None: ...
    def abandon(self, error: BaseException) -> None: ...


class Fleet:
    def __init__(self, client: Client, template: Template, owner: Owner) -> None:
        cluster = client._cluster
        # The oldest first.
        self.workers: dict[Worker, asyncio.Task[None]] = {}
        # The calls that wait for a retry.
        self.delayed_count = 0
        self._cluster = cluster
        self._template = _adapt(template)
        self._settings = _build_settings(template)
        self._start_attempts: int = template.fields["retry"].get("attempts", 1)
        self._owner = owner
        self._lease = lease.Lease(cluster, client._connector)
        self._turns = Turns(cluster)
        self._waiting_count = 0
        self._failed_starts = 0
        self._paused_until = 0.0
        self._is_closed = False
        self._ticks: asyncio.Task[None] | None = None
        self._context = contextvars.Context()

    def adjust(self, waiting_count: int) -> None:
        """`waiting_count` is that of the calls which no worker has taken."""
        self._waiting_count = waiting_count
        serving = starting = 0
        is_full = False
        now = time.monotonic()
        for worker in self.workers:
            worker.is_retiring |= now >= worker.retires_at and worker.answer_count > 0
            if worker.is_retiring and not worker.calls:
                if not worker.is_stopping:
                    worker.stop(self._settings["killGraceSeconds"])
            elif worker.ready_at is None:
                starting += 1
                is_full |= worker.is_queued and now > worker.created_at + FULL_SECONDS
            else:
                serving += 1
        if waiting_count <= starting or is_full or self._is_closed or now < self._paused_until:
            return
        max_workers = self._template.max_workers
        starts_max = min(_STARTS_MAX, max_workers or max(_STARTS_MIN, serving))
        wanted = min(waiting_count, starts_max, (max_workers or math.inf) - serving)
        for _ in range(int(wanted) - starting):
            self._start()

    async def wait_for_recalls(self) -> None:
        """Returns when no worker has a cancelled call."""
        while any(call.future.cancelled() for one in self.workers for call in one.calls.values()):
            await asyncio.sleep(_POLL_SECONDS)

    async def close(self) -> None:
        self._is_closed = True
        await self.release()

    async def release(self) -> None:
        """Ends all workers."""
        for worker in self.workers:
            worker.stop(self._settings["killGraceSeconds"])
        if self.workers:
            await asyncio.wait(self.workers.values())
        await self._lease.close()

    def _start(self) -> None:
        function = self._owner.get_next().function
        self._context = function.context
        worker = Worker(self._cluster, self._owner, self._owner.get_initializer())
        self.workers[worker] = asyncio.create_task(self._run(worker, function.name))
        self._ticks = self._ticks or asyncio.create_task(self._tick())

    async def _run(self, worker: Worker, name: str) -> None:
        create_error: Callable[[Call], BaseException] | None = None
        try:
            end = await worker.run(partial(self._submit, name))
        except MesozooError as error:
            end = End("lost", f"has lost its worker: {error}", is_ours=True)
            create_error = partial(_repeat, error)
        except BaseException as error:
            closed = MesozooError("BAD_REQUEST", "the client has been closed: create another pool")
            self._is_closed = True
            self._owner.abandon(error if isinstance(error, Exception) else closed)
            return
        finally:
            del self.workers[worker]
        if worker.ready_at:
            self._failed_starts = 0
            self._owner.on_worker_ended(worker, end or End("killed", "was stopped"))
        elif end and (create_error or not (end.is_interruption or end.is_ours)):
            self._on_failed_start(create_error or partial(end.to_error, worker=worker))
        self._owner.advance()

    def _on_failed_start(self, create_error: Callable[[Call], BaseException]) -> None:
        """The calls fail only when no host is left that could run them."""
        if any(not worker.is_retiring for worker in self.workers):
            self._paused_until = time.monotonic() + _START_PAUSE_SECONDS
            return
        self._paused_until = 0
        self._failed_starts += 1
        if self._failed_starts >= self._start_attempts:
            self._failed_starts = 0
            self._owner.fail_waiting(create_error)

    async def _submit(self, name: str) -> dict[str, Any]:
        request = self._template.build_request(name, self._settings)
        while True:
            session_id = None if "lease" in request else await self._lease.get_session_id()
            try:
                leased = {"lease": {"session": session_id}, **request}
                # Futures last through any outage.
                return await self._template.submit(self._cluster, leased, math.inf)
            except MesozooError as error:
                if session_id is None or error.code != "LEASE_ENDED":
                    raise
                self._lease.forget(session_id)

    async def _tick(self) -> None:
        watcher = asyncio.create_task(self._watch_cluster())
        try:
            while self.workers or self._waiting_count or self.delayed_count:
                await asyncio.sleep(_TICK_SECONDS)
                self._retire_idle()
                self._owner.advance()
                if self._is_closed:
                    break
        except asyncio.CancelledError:
            self._owner.abandon(MesozooError("BAD_REQUEST", "the client has been closed"))
            raise
        finally:
            watcher.cancel()
            self._ticks = None
        self._owner.on_fleet_empty()
        await self._lease.close()

    def _retire_idle(self) -> None:
        since = time.monotonic() - self._template.idle_seconds
        for worker in self.workers:
            worker.send_drops()
            if worker.ready_at is None:
                worker.is_retiring |= worker.is_waiting and self._waiting_count == 0
            elif not worker.calls and worker.idle_since <= since:
                worker.is_retiring = True

    async def _watch_cluster(self) -> None:
        """Yields to others who wait, and says why we wait. An outage delays only this."""
        reporter = WaitReporter(self._cluster)
        detector = deadlocks.DeadlockDetector(self._cluster)
        while True:
            await asyncio.sleep(_TICK_SECONDS)
            workers = [worker for worker in self.workers if not worker.is_retiring]
            if any(worker.ready_at for worker in workers):
                reporter = WaitReporter(self._cluster)
                detector = deadlocks.DeadlockDetector(self._cluster)
                with suppress(MesozooError):
                    await self._yield_if_due(min(worker.turn_starts_at for worker in workers))
            elif workers and workers[0].task_id:
                check = reporter.check(workers[0].task_id)
                await asyncio.create_task(check, context=self._context.copy())
                if await detector.check(workers[0].task_id) and workers[0].is_waiting:
                    end = End("deadlock", deadlocks.PROBLEM)
                    self._owner.fail_waiting(partial(end.to_error, worker=workers[0]))

    async def _yield_if_due(self, started: float) -> None:
        ours = {worker for worker in self.workers if worker.is_queued}
        count = await self._turns.count_requests()
        ours.update(worker for worker in self.workers if worker.is_queued)
        if await self._turns.is_over(count - len(ours), started):
            # Those in the queue may be ahead of the others, so they must queue anew too.
            for worker in self.workers:
                if worker.is_queued or worker.turn_starts_at <= time.monotonic():
                    worker.retire()
            self._owner.advance()


def _adapt(template: Template) -> Template:
    """Returns the template of the workers. The pool itself applies what concerns a single call."""
    fields = {**template.fields}
    fields["labels"] = {**fields.get("labels", {}), WORKER_LABEL: "true"}
    fields.pop("timeoutSeconds", None)
    if fields.pop("retry").get("attempts", 1) > 1:
        fields.setdefault("unreachableSeconds", _UNREACHABLE_SECONDS)
    # All workers get the same directory, although this process may change its own.
    if template.here or "cwd" in fields:
        fields["cwd"] = resolve_directory(fields.get("cwd", ""))
    return replace(template, fields=fields)


def _build_settings(template: Template) -> dict[str, Any]:
    """For ../_host/supervisor.py."""
    fields = template.fields
    return {
        "isWorker": True,
        "probe": local.create_probe(),
        "callsPerProcess": template.calls_per_process,
        "timeoutSeconds": fields.get("timeoutSeconds"),
        "timeoutWarning": fields.get("timeoutWarning"),
        "killGraceSeconds": fields.get("killGraceSeconds", _GRACE_SECONDS),
        # A task has only one lease, so with the user's the worker must notice our end by itself.
        "reconnectSeconds": lease.TIMEOUT_SECONDS if "lease" in fields else None,
    }


def _repeat(error: BaseException, _: Call) -> BaseException:
    return error
