"""Submits an executor's tasks, follows their ends, and settles their futures.

One reader of `mz.task.ends` serves all futures. It loses no end in a failover. A task has one end,
whose report names the result of the attempt that the master has accepted.

The state belongs to the event loop's thread.
"""

import asyncio
import contextvars
import logging
from collections.abc import Callable, Coroutine, Iterable, Mapping
from concurrent.futures import CancelledError
from contextlib import suppress
from functools import partial
from typing import Any

from .._blocking import Client
from .._calls import deadlocks
from .._calls.futures import CallFuture
from .._calls.outcomes import Outcome, throw
from .._calls.settler import Settler
from .._calls.template import Template
from .._cluster import LONG_POLL_SECONDS, TASKS_PER_WAIT
from .._errors import CallError, MesozooError, refuse_argument
from .._types.replies import Result
from .._waits import WaitReporter, has_ended
from .cancellation import WAITING_STATES, kill, kill_cancelled, list_started
from .loader import OutcomeLoader, ResultLost
from .packs import Pack, PackStore, remove_packs
from .requests import (
    CALLS_FILE_LABEL,
    CHUNKSIZE_LABEL,
    MAX_WORKERS_LABEL,
    VALUES_LABEL,
    limit_request,
)
from .submissions import Submission, Throttle
from .uploads import start_upload, upload

Futures = list[CallFuture[Any]]

# How long a large result waits for the agent that has it.
_AGENT_SECONDS = 300
_ENDS_PER_PAGE = 500
_KILL_SECONDS = 10
_PAUSE_SECONDS = 1

_log = logging.getLogger("mesozoo")


class Tracker:
    def __init__(self, client: Client, template: Template) -> None:
        self.packs = PackStore(template)
        self._template = template
        self._client = client
        self._cluster = client._cluster
        self._thread = client._thread
        self._throttle = Throttle(template.max_workers) if template.max_workers else None
        self._loader = OutcomeLoader(
            self._cluster, template.fields.get("unreachableSeconds", _AGENT_SECONDS)
        )
        # The futures that are not done, in the order of submission.
        self._submissions: dict[CallFuture[Any], Submission] = {}
        # By the id of a task, an element or an array: who waits for its end.
        self._waiting: dict[str, list[Submission]] = {}
        self._loads: dict[CallFuture[Any], asyncio.Task[None]] = {}
        self._killing: set[Submission] = set()
        self._background: set[asyncio.Task[None]] = set()
        self._uploads: set[asyncio.Task[None]] = set()
        self._is_submitting = False
        self._is_idle = asyncio.Event()
        self._is_idle.set()
        # Held from a submission until its futures are listed, so that no end is read in between.
        self._lock = asyncio.Lock()
        self._settler = Settler()
        self._follower: asyncio.Task[None] | None = None
        self._position = "now"
        # Of the latest submission. Jupyter finds the cell that a message belongs to by its context.
        self._context = contextvars.Context()

    # These methods are for the callers' threads.

    def has_started(self, future: CallFuture[Any]) -> bool:
        return self._client.get(future.task_id)["state"] not in WAITING_STATES

    def on_cancelled(self, future: CallFuture[Any]) -> None:
        self._call_soon(lambda: self._kill_later(future))

    def cancel_waiting(self, futures: Iterable[CallFuture[Any]] | None = None) -> None:
        """Cancels these calls, or all, unless they have started. Never blocks."""
        self._call_soon(lambda: self._spawn(self._cancel_waiting(futures)))

    def cancel_all(self) -> None:
        # If the client has been closed, all futures are settled.
        with suppress(MesozooError, CancelledError):
            cancelled = self._thread.start(self._cancel_all())
            try:
                with suppress(TimeoutError):
                    cancelled.result(_KILL_SECONDS)
            finally:
                # The cluster is away, or a second Ctrl-C has come.
                if ids := [one.task_id for one in list(self._killing)]:
                    _log.warning("mesozoo: to be sure, run: mesozoo kill %s", " ".join(ids))

    def count_unsettled(self) -> int:
        # A future is still listed for a moment after its caller has got the result.
        return sum(not future.done() for future in list(self._submissions))

    def is_in_callback(self) -> bool:
        return self._settler.is_current_thread

    def wait_for_all(self) -> None:
        if not self.is_in_callback():
            with suppress(MesozooError):
                self._thread.run(self.drain())

    def _call_soon(self, callback: Callable[[], object]) -> None:
        with suppress(RuntimeError):  # The client has been closed.
            self._thread.loop.call_soon_threadsafe(callback)

    # The others run on the event loop.

    async def submit(self, request: dict[str, Any], pack: Pack) -> Futures:
        """Returns a future for each chunk."""
        count = pack.chunk_count
        async with self._lock:
            slots = count
            if self._throttle:
                self._advance()  # Older submissions take the free slots first.
                slots = min(count, self._throttle.count_free_slots())
                request = limit_request(request, slots, min(count, self._throttle.max_workers))
            self._is_submitting = True
            try:
                await self._take_position()
                if pack.content is not None:
                    pack.task_id = await start_upload(self._cluster, self._template, pack)
                    self._uploads.add(self._spawn(upload(self._cluster, pack)))
                if uploads := pack.list_uploads():
                    request = {**request, "dependsOn": [*request.get("dependsOn", []), *uploads]}
                reply = await self._template.submit(self._cluster, request)
                task_id = reply["taskId"]
                number = reply.get("number") or (await self._cluster.get(task_id))["number"]
            except MesozooError as error:
                if error.definite:
                    remove_packs(request["labels"].get(CALLS_FILE_LABEL))
                raise
            finally:
                self._is_submitting = False
                self._thread.loop.call_soon(self._advance)
            self.packs.offer(pack)
            ids = [f"{task_id}_{at}" for at in range(count)] if "array" in request else [task_id]
            submission = self._add(task_id, number, ids, request, is_own=True)
            submission.slots = slots
            if self._throttle:
                self._throttle.add(submission)
            self._advance()
            return list(submission.pending.values())

    async def fetch(self, reference: str) -> tuple[Futures, int]:
        """Returns the futures of an earlier submission, and the number of their values."""
        async with self._lock:
            await self._take_position()
            task = await self._cluster.get(reference)
            # Unpickling runs code, so not even an operator takes another user's results.
            if task["owner"] != self._cluster.owner:
                problem = f"task {reference} belongs to {task['owner']}"
                raise MesozooError("NOT_ALLOWED", f"{problem}, and unpickling could run their code")
            labels = task["request"].get("labels", {})
            if VALUES_LABEL not in labels:
                raise refuse_argument(f"task {reference}", "it is not the call of an executor")
            ids = list((await self._cluster._list_elements(task)).values())
            submission = self._add(task["taskId"], task["number"], ids, task["request"], False)
            count = min(int(labels[VALUES_LABEL]), len(ids) * int(labels[CHUNKSIZE_LABEL]))
            if count < int(labels[VALUES_LABEL]):
                submission.calls_file = None  # The other elements may still need it.
            elif MAX_WORKERS_LABEL in labels and not has_ended(task):
                # Its executor may have died before it could hand out more slots.
                submission.slots = int(labels[MAX_WORKERS_LABEL])
                is_held = task.get("held") or task.get("array", {}).get("held", False)
                self._spawn(self._apply_slots(submission, is_held))
            self._spawn(self._reconcile(submission))
            return list(submission.pending.values()), count

    async def drain(self) -> None:
        """Returns when all futures are done, and all kills are sent."""
        async with self._lock:
            pass  # A submission that was interrupted has been listed by now.
        await self._is_idle.wait()

    async def close(self) -> None:
        await self.drain()
        self._settler.stop()
        self.packs.recent.clear()

    async def _take_position(self) -> None:
        if self._follower is None:
            self._position = await self._cluster.position()

    def _add(
        self, task_id: str, number: int, ids: list[str], request: Mapping[str, Any], is_own: bool
    ) -> Submission:
        labels = request["labels"]
        is_chunk = labels[CHUNKSIZE_LABEL] != "1"
        pending = {one: CallFuture[Any](self, one, number, is_chunk) for one in ids}
        # A call runs again for a lost result only if its owner has declared it repeatable.
        has_retries = request.get("retry", {}).get("attempts", 1) > 1
        may_rerun = request.get("requeue", has_retries or "unreachableSeconds" in request)
        calls_file = labels.get(CALLS_FILE_LABEL)
        futures = pending.values()
        submission = Submission(task_id, is_own, may_rerun, calls_file, pending, set(futures))
        self._submissions.update(dict.fromkeys(futures, submission))
        for one in {task_id: None, **pending}:
            self._waiting.setdefault(one, []).append(submission)
        self._context = contextvars.copy_context()
        self._follower = self._follower or asyncio.create_task(self._follow())
        return submission

    async def _follow(self) -> None:
        reporter = WaitReporter(self._cluster)
        detector = deadlocks.DeadlockDetector(self._cluster)
        try:
            while True:
                ends = await self._read_ends()
                async with self._lock:
                    if sum(map(self._on_end, ends)) > 0:
                        reporter = WaitReporter(self._cluster)
                        detector = deadlocks.DeadlockDetector(self._cluster)
                    self._advance()
                    if not self._waiting:
                        self._follower = None
                        return
                    oldest = next(iter(self._waiting))
                await asyncio.create_task(reporter.check(oldest), context=self._context.copy())
                if await detector.check(oldest):
                    self._fail_deadlocked()
        except BaseException as error:
            # The login was revoked, or the client was closed. The tasks keep running.
            self._follower = None
            for future in list(self._submissions):
                self._abandon(future, error)

    def _fail_deadlocked(self) -> None:
        for future, submission in list(self._submissions.items()):
            if submission.is_own and future.task_id in submission.pending:
                self._kill_later(future)
                problem = f"call {future.number} {deadlocks.PROBLEM}"
                error = CallError("deadlock", future.task_id, problem)
                self._settler.post(partial(future._settle, partial(throw, error)))

    async def _read_ends(self) -> list[Result]:
        request = {"owner": self._cluster.owner, "limit": _ENDS_PER_PAGE}
        try:
            page = await self._cluster._poll(
                "task.ends",
                {**request, "after": self._position, "timeoutSeconds": LONG_POLL_SECONDS},
            )
        except MesozooError as error:
            if error.code not in ("POSITION_EXPIRED", "POSITION_INVALID", "NO_HISTORY"):
                raise
            # We may have missed ends, so we start again from now, and ask for each task.
            await asyncio.sleep(_PAUSE_SECONDS)
            page = await self._cluster._poll("task.ends", {**request, "after": "now"})
            async with self._lock:
                submissions = dict.fromkeys(self._submissions.values())
            for submission in submissions:
                await self._reconcile(submission)
        self._position = page["position"]
        return list(page["ends"])

    def _on_end(self, result: Result) -> bool:
        """Returns whether the end was awaited."""
        submissions = list(self._waiting.get(result["taskId"], []))
        for submission in submissions:
            if future := self._stop_waiting(submission, result["taskId"]):
                self._loads[future] = self._spawn(self._load(future, result))
            else:
                # The array has ended. An element that was killed early has no end of its own.
                self._spawn(self._reconcile(submission))
        return bool(submissions)

    async def _reconcile(self, submission: Submission) -> None:
        """Asks for the state of each task that has not ended yet, as far as we know."""
        ids = list(submission.pending)
        try:
            for start in range(0, len(ids), TASKS_PER_WAIT):
                request = {"taskIds": ids[start : start + TASKS_PER_WAIT], "timeoutSeconds": 0}
                for result in (await self._cluster._poll("task.wait", request))["tasks"]:
                    if has_ended(result) and result["taskId"] in submission.pending:
                        self._on_end(result)
        except MesozooError as error:
            for future in list(submission.pending.values()):
                self._abandon(future, error)

    def _stop_waiting(self, submission: Submission, task_id: str) -> CallFuture[Any] | None:
        """Returns the task's future, unless it has ended before."""
        if (future := submission.pending.pop(task_id, None)) is None:
            return None
        for one in {task_id} if submission.pending else {task_id, submission.task_id}:
            self._waiting[one].remove(submission)
            if not self._waiting[one]:
                del self._waiting[one]
        return future

    async def _load(self, future: CallFuture[Any], result: Result) -> None:
        outcome: Outcome
        try:
            try:
                outcome = await self._loader.load(result)
            except ResultLost as lost:
                if not self._submissions[future].may_rerun:
                    raise
                _log.warning("mesozoo: %s; running it again", lost.message)
                outcome = await self._loader.load(await self._rerun(future))
        except Exception as error:
            outcome = partial(throw, error)
        except asyncio.CancelledError as error:
            # Unless the future was cancelled, the client was closed.
            if future in self._submissions:
                self._abandon(future, error)
            raise
        del self._loads[future]
        # Jupyter shows the call's warnings and output in the cell of the latest submission.
        context = self._context.copy()
        await self._settler.run(lambda: context.run(future._settle, outcome))
        self._forget(future)

    async def _rerun(self, future: CallFuture[Any]) -> Result:
        # With this key, a later `fetch` finds the same run instead of starting a third.
        request = {"taskId": future.task_id, "idempotencyKey": "mesozoo-auto/lost-result"}
        retry = asyncio.ensure_future(self._cluster._poll("task.retry", request))
        try:
            future.task_id = (await asyncio.shield(retry))["taskId"]
        except asyncio.CancelledError:
            started = await retry
            if future.cancelled():
                await kill(self._cluster, started["taskId"])
            raise
        [result] = await self._cluster.wait(future.task_id)
        return result

    def _forget(self, future: CallFuture[Any]) -> Submission | None:
        """Returns the future's submission, unless it was forgotten before."""
        if (submission := self._submissions.pop(future, None)) is None:
            return None
        self._stop_waiting(submission, future.task_id)
        if load := self._loads.pop(future, None):
            load.cancel()
        submission.unsettled.remove(future)
        if not submission.unsettled:
            remove_packs(submission.calls_file)
        return submission

    def _abandon(self, future: CallFuture[Any], error: BaseException) -> None:
        """Fails the future. Its task may keep running, so the calls file stays."""
        if not isinstance(error, Exception):
            error = MesozooError("BAD_REQUEST", "the client has been closed: fetch the result")
        self._submissions[future].calls_file = None
        self._forget(future)
        self._settler.post(partial(future._settle, partial(throw, error)))
        self._advance()

    def _kill_later(self, future: CallFuture[Any]) -> None:
        """Many futures are cancelled at once, so their kills are collected."""
        if submission := self._forget(future):
            if not submission.cancelled:
                self._killing.add(submission)
                killed = self._spawn(kill_cancelled(self._cluster, submission))
                killed.add_done_callback(lambda _: self._killing.discard(submission))
            submission.cancelled.append(future.task_id)

    async def _cancel_all(self) -> None:
        async with self._lock:
            futures = list(self._submissions)
        for future in futures:
            if (submission := self._submissions[future]).is_own:
                self._kill_later(future)
            else:
                submission.calls_file = None
                self._forget(future)
        self._advance()
        await self._cancel(futures)
        await self._is_idle.wait()

    async def _cancel_waiting(self, futures: Iterable[CallFuture[Any]] | None) -> None:
        async with self._lock:
            chosen = set(self._submissions if futures is None else futures)
            submissions = [self._submissions[one] for one in self._submissions if one in chosen]
        # The last come first, so that the throttle does not release what is about to be cancelled.
        for submission in reversed(dict.fromkeys(submissions)):
            if submission.is_own and submission.pending:
                # An error here ends the reader of ends too, which fails the futures with it.
                with suppress(MesozooError):
                    started = await list_started(self._cluster, submission)
                    waiting = [one for key, one in submission.pending.items() if key not in started]
                    await self._cancel([one for one in waiting if one in chosen])

    async def _cancel(self, futures: Futures) -> None:
        if futures:
            await self._settler.run(lambda: [one.cancel() for one in futures])

    async def _apply_slots(self, submission: Submission, was_held: bool) -> None:
        task = {"taskId": submission.task_id}
        # The task may have ended, or an operator may hold it. A long wait then says so.
        with suppress(MesozooError):
            async with submission.lock:
                # A held array has one slot.
                if submission.slots > 1:
                    changes = {"atOnce": submission.slots}
                    await self._cluster._poll("task.change", {**task, "changes": changes})
                if was_held:
                    await self._cluster._poll("task.release", task)

    def _spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(coroutine)
        self._background.add(task)
        self._is_idle.clear()
        task.add_done_callback(self._on_done)
        return task

    def _on_done(self, task: asyncio.Task[None]) -> None:
        self._background.remove(task)
        self._uploads.discard(task)
        self._advance()

    def _advance(self) -> None:
        for submission, was_held in self._throttle.distribute() if self._throttle else []:
            self._spawn(self._apply_slots(submission, was_held))
        # No call is left that needs them.
        while self._uploads and not self._submissions and not self._is_submitting:
            self._uploads.pop().cancel()
        if self._submissions or self._background:
            self._is_idle.clear()
        else:
            self._is_idle.set()
