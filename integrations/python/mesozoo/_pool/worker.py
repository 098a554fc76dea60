"""A pool's side of one worker: its task, and the link to it (../_host/link.py).

A worker serves one attempt of its task. The cluster requeues an attempt that it has interrupted,
and so tells us that the calls are not to blame.
"""

import asyncio
import marshal
import math
import os
import time
import weakref
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Protocol, cast

from .._attachment import Attachment, Channel, create_pauses
from .._calls.blobs import Blob
from .._calls.outcomes import explain_failure, parse_report
from .._cluster import Cluster
from .._errors import CallError, CallFailure, MesozooError
from .._host.link import SOCKET_NAME, Link
from .._types.replies import Task
from .._waits import has_ended
from . import local
from .calls import Call, Initializer

_BLOB_PART_BYTES = 1024 * 1024
# So many connections that fail at once, because the worker does not listen yet, precede a look at
# its task.
_CONNECTS_PER_CHECK = 5
_ACTIVE_STATES = ("TASK_STAGING", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING")
# After `stop`, the task has this long beyond its grace period to end by itself.
_STOP_SECONDS = 2
_HEAD_START_SECONDS_MAX = 30


@dataclass
class End:
    """Why a worker or a call has ended without an outcome."""

    kind: CallFailure
    problem: str
    output: str = ""
    # The cluster has ended it, and not a call or a user.
    is_interruption: bool = False
    # Its host has crashed, which a call may have caused.
    is_loss: bool = False
    # This process has lost its lease or its login, which is no reason to repeat a call.
    is_ours: bool = False
    exit_code: int | None = None

    def to_error(self, call: Call, worker: Worker) -> CallError:
        message = f"{worker.name_call(call)} {self.problem}"
        return CallError(self.kind, worker.task_id, message, self.output)


class Listener(Protocol):
    def on_results(self, worker: Worker, ids: list[int], records: bytearray) -> None: ...
    def on_returned(self, calls: list[Call]) -> None: ...
    def on_late(self, worker: Worker, call: Call) -> None: ...
    def on_measured(self, call: Call, seconds: float) -> None: ...
    def advance(self) -> None: ...


class Worker:
    def __init__(self, cluster: Cluster, listener: Listener, initializer: Initializer) -> None:
        self.task_id = ""
        self.number = 0
        self.created_at = time.monotonic()
        # A queued task waits for resources. A waiting one may also wait for a dependency.
        self.is_queued = self.is_waiting = True
        self.ready_at: float | None = None
        self.idle_since = 0.0
        # See turns.py. It is later than `ready_at` if the initializer is slow.
        self.turn_starts_at = math.inf
        self._first_batch_at: float | None = None
        # The task has a time limit, so it must take no calls after this time.
        self.retires_at = math.inf
        # It gets no more calls.
        self.is_retiring = False
        self.is_stopping = False
        self.is_slow = False
        # It has said which call was running when it ended, and has returned the others.
        self.has_said_end = False
        self.answer_count = 0
        # Those that are sent and not answered, and how long they are expected to take.
        self.calls: dict[int, Call] = {}
        self.load_seconds = 0.0
        self.inbox: local.Inbox | None = None
        self._cluster = cluster
        self._listener = listener
        self._initializer: Initializer | None = initializer
        self._link = Link()
        self._attachment: Attachment | None = None
        self._channel: Channel | None = None
        self._attempt_id: str | None = None
        self._blobs: dict[int, weakref.ref[Blob]] = {}
        self._is_local = False
        self._dropped: list[int] = []
        self._deadline: asyncio.Timeout | None = None

    @property
    def takes_calls(self) -> bool:
        if self.ready_at is None or self.is_retiring or self.is_slow:
            return False
        is_connected = self._channel and not self._channel.is_closed
        return bool(is_connected and self._attachment and not self._attachment.is_silent)

    def name_call(self, call: Call) -> str:
        return f"call of {call.function.name} in task {self.number}"

    def retire(self) -> None:
        """Takes back the calls that have not started. The worker ends after the running one."""
        if not self.is_retiring:
            self.is_retiring = True
            self.recall([])

    def send_batch(self, calls: Sequence[Call]) -> None:
        """The calls must have the same snapshot."""
        self.send_drops()
        if self._initializer:
            state, pickled = self._initializer
            self._send_blobs(state.blobs + pickled.blobs)
            self._link.send(("initializer", state.wire, pickled.wire))
            self._initializer = None
            self._first_batch_at, self.turn_starts_at = time.monotonic(), math.inf
        if snapshot := calls[0].state.snapshot:
            self._send_blobs([snapshot])
        for call in calls:
            self._send_blobs(call.list_blobs())
            self.calls[call.id] = call
            self.load_seconds += call.seconds
            call.worker = self
        wires = [(one.state.wire, one.function.pickled.wire, one.arguments.wire) for one in calls]
        message = ("batch", [call.id for call in calls], snapshot and snapshot.name)
        self._send(message, marshal.dumps(wires))

    def on_initialized(self) -> None:
        """The worker may work twice as long as its start has taken, before its turn begins."""
        if self._first_batch_at is not None:
            seconds = time.monotonic() - self._first_batch_at
            self.turn_starts_at = time.monotonic() + min(_HEAD_START_SECONDS_MAX, 2 * seconds)
            self._first_batch_at = None

    def has_blob(self, blob: Blob) -> bool:
        return blob.name in self._blobs

    def send_drops(self) -> None:
        # The garbage collector appends to the list in any thread.
        if names := [self._dropped.pop() for _ in range(len(self._dropped))]:
            for name in names:
                del self._blobs[name]
            self._send(("drop", names))

    def recall(self, stopped_ids: list[int]) -> None:
        self._send(("recall", stopped_ids))

    def release(self, call_id: int) -> Call:
        call = self.calls.pop(call_id)
        call.worker = None
        self.load_seconds -= call.seconds
        if not self.calls:
            self.load_seconds, self.is_slow, self.idle_since = 0, False, time.monotonic()
        return call

    def stop(self, grace_seconds: float) -> None:
        """Ends a worker that has no calls. `run` returns within that time and a little more."""
        self.is_retiring = self.is_stopping = True
        self._send(("stop",))
        if self._deadline and not self._deadline.expired():
            seconds = grace_seconds + _STOP_SECONDS if self.ready_at else 0
            self._deadline.reschedule(asyncio.get_running_loop().time() + seconds)

    async def run(self, submit: Callable[[], Awaitable[dict[str, Any]]]) -> End | None:
        """Submits the task and serves it until its attempt is over. Raises MesozooError."""
        reply = await submit()
        self.task_id, self.number = reply["taskId"], reply.get("number", 0)
        task: Task | None = None
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(0 if self.is_stopping else None) as self._deadline:
                    task = await self._serve()
            self._deadline = None
            self.is_retiring = True
            return (
                None
                if task is None or (self.is_stopping and not self.calls)
                else await self._explain(task)
            )
        finally:
            self._deadline = None
            if task is None or not has_ended(task):
                # If this fails, the end of the lease kills the task.
                with suppress(MesozooError, TimeoutError):
                    async with asyncio.timeout(_STOP_SECONDS):
                        await self._cluster.kill(self.task_id)

    async def _serve(self) -> Task:
        """Returns the task when its attempt is over."""
        pauses = create_pauses()
        while True:
            task = await self._get_task()
            if self._is_over(task):
                return task
            # A task that is being killed still has its last results to deliver.
            if task["state"] in ("TASK_RUNNING", "TASK_KILLING") and not self.has_said_end:
                if attachment := await Attachment.open(self._cluster, self.task_id):
                    async with attachment:
                        await self._stay_connected(attachment)
                    if self.is_stopping or self.has_said_end:
                        pauses = create_pauses()
            await asyncio.sleep(next(pauses))

    async def _stay_connected(self, attachment: Attachment) -> None:
        """Returns when the attachment is lost, or the worker seems to have ended."""
        if self._attempt_id not in (None, attachment.attempt_id):
            return
        self._attachment = attachment
        for count, seconds in enumerate(create_pauses(), 1):
            self._link.reset()
            self._channel = attachment.connect(SOCKET_NAME, self._receive)
            self._flush()
            await self._channel.wait_closed()
            if attachment.is_lost or self.ready_at:
                return
            if count % _CONNECTS_PER_CHECK == 0:
                if (await self._get_task())["state"] != "TASK_RUNNING":
                    return
            await asyncio.sleep(seconds)

    async def _get_task(self) -> Task:
        task = cast(Task, await self._cluster._poll("task.get", {"taskId": self.task_id}))
        self.number = task["number"]
        self.is_queued = task["state"] == "TASK_QUEUED"
        self.is_waiting = self.is_queued or task["state"] == "TASK_BLOCKED"
        return task

    def _is_over(self, task: Task) -> bool:
        if has_ended(task):
            return True
        if self._attempt_id is None:
            return False
        is_active = task["state"] in (*_ACTIVE_STATES, "TASK_UNREACHABLE")
        return not is_active or task.get("attempt", {}).get("attemptId") != self._attempt_id

    async def _explain(self, task: Task) -> End:
        if not has_ended(task):
            attempts = [*task.get("earlierAttempts", []), task.get("attempt")]
            ours = [one for one in attempts if one and one["attemptId"] == self._attempt_id]
            requeue = ours[0].get("requeue") if ours else None
            cause = requeue.get("message") if requeue else None
            problem = f"was interrupted: {cause}" if cause else "was interrupted"
            return End("lost", problem, "", True, bool(requeue and "loss" in requeue))
        reason = task.get("reason")
        if reason == "REASON_LEASE_ENDED":
            problem = "was lost, because the lease of its pool has ended"
            return End("lost", f"{problem}; with requeue=True it would run again", is_ours=True)
        # The time limit of a role is for the task, and earlier calls have used a part of it.
        is_too_old = reason == "REASON_MAX_COMPLETION_TIME_REACHED" and self.answer_count > 0
        report = parse_report(task["attempt"].get("report", "") if "attempt" in task else "")
        return End(
            *await explain_failure(self._cluster, task, report),
            is_interruption=is_too_old,
            exit_code=task.get("exitCode"),
        )

    def _send_blobs(self, blobs: Sequence[Blob]) -> None:
        for blob in blobs:
            if (name := blob.name) not in self._blobs:
                self._blobs[name] = weakref.ref(blob, _create_recorder(self._dropped, name))
                if self._is_local and (path := local.publish(blob)):
                    self._link.send(("link", name, path))
                    continue
                view = memoryview(blob.data)
                for start in range(0, len(view), _BLOB_PART_BYTES):
                    self._link.send(("blob", name), view[start : start + _BLOB_PART_BYTES])

    def _send(self, message: tuple[Any, ...], body: bytes = b"") -> None:
        self._link.send(message, body)
        self._flush()

    def _flush(self) -> None:
        if self._channel and self._link.output:
            self._channel.write(self._link.output)
            self._link.output.clear()

    def _receive(self, data: bytes) -> None:
        for message, body in self._link.receive(data):
            self._on_message(message, body)
        self._listener.advance()
        self._flush()

    def _on_message(self, message: tuple[Any, ...], body: bytearray) -> None:
        listener = self._listener
        match message:
            case ("results", ids, seconds):
                if seconds is not None:
                    listener.on_measured(self.calls[ids[-1]], seconds / len(ids))
                listener.on_results(self, ids, body)
            case ("returned", ids):
                listener.on_returned([self.release(one) for one in ids])
            case ("slow",):
                self.is_slow = True
                listener.on_measured(next(iter(self.calls.values())), math.inf)
            case ("late", call_id):
                listener.on_late(self, self.release(call_id))
            case ("ready", seconds, is_local):
                self._is_local = is_local
                if is_local and (inbox := local.Inbox.create()):
                    self.inbox = inbox
                    self._link.send(("inbox", inbox.path, os.readlink(inbox.path)))
                assert self._attachment
                self._attempt_id = self._attachment.attempt_id
                self.is_queued = self.is_waiting = False
                self.ready_at = self.idle_since = self.turn_starts_at = time.monotonic()
                if seconds is not None:
                    self.retires_at = self.ready_at + seconds / 2
            case ("ending", running):
                self.is_retiring = self.has_said_end = True
                others = [one for one in self.calls if one != running]
                listener.on_returned([self.release(one) for one in others])
                self._send(("stop",))


def _create_recorder(names: list[int], name: int) -> Callable[[object], None]:
    return lambda _: names.append(name)
