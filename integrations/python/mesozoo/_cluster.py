"""The asynchronous client."""

import asyncio
import codecs
import math
import os
import re
import secrets
import time
from collections.abc import AsyncGenerator, Generator, Mapping, Sequence
from contextlib import aclosing
from pathlib import Path
from typing import Any, Literal, Unpack, cast

from ._calls.deadlocks import WaitGuard
from ._calls.script import record_submission
from ._connection.address import resolve_address
from ._connection.connector import Connector
from ._connection.requester import Requester
from ._environment import TRACE_HEADERS, Marker, inherit_environment, resolve_directory
from ._errors import MesozooError, is_transient, refuse_argument
from ._files import TaskFiles, decode_data
from ._types.replies import End, Result, Task
from ._types.requests import Filter, Install, Request, Text
from ._values import Duration, TaskReference, from_keywords, to_seconds
from ._waits import WaitReporter, explain_wait, has_ended

Stream = Literal["stdout", "stderr"]

# The length of one long poll. A killed leader never replies, which shows only after this time.
LONG_POLL_SECONDS = 3
TASKS_PER_WAIT = 1000
_PAUSE_SECONDS = 0.2
_FOLLOW_PAUSE_SECONDS = 0.25
_SOURCE_ID = re.compile("[0-9a-f]{64}")


class NewAttempt(str):
    """The empty text that `follow` yields between two attempts. `number` is that of the later."""

    number: int

    def __repr__(self) -> str:
        return f"<NewAttempt {self.number}>"


class Cluster(Requester):
    """All methods raise MesozooError: if rejected, or after `retry_seconds` without a leader.

    Those that wait for tasks outlast any outage, as the tasks do. A task is named by its id or its
    number; element 7 of an array is `f"{task}_7"`.
    """

    async def submit(
        self,
        *,
        here: bool = False,
        trace: Mapping[str, str] | None = None,
        **request: Unpack[Request],
    ) -> str:
        """Returns the task id. With `here`, the task runs in this directory and environment.

        With `source`, it runs in a copy of that local directory instead, on any host.
        `trace` has `traceparent` and perhaps `tracestate`, as a W3C propagator injects them.
        """
        record_submission()
        return str((await self._submit(from_keywords(request), here, trace))["taskId"])

    async def _submit(
        self,
        request: dict[str, Any],
        here: bool,
        trace: Mapping[str, str] | None = None,
        retry_seconds: float | None = None,
    ) -> dict[str, Any]:
        headers = {
            name: value
            for name, value in (trace or {}).items()
            if name.lower() in TRACE_HEADERS and value.isprintable()
        }
        # With a key, a retry after a lost reply returns the same task.
        keyed = {"idempotencyKey": _create_key(), **request}
        return await self._send_task("task.submit", keyed, here, headers, None, retry_seconds)

    async def _fetch_account(self, retry_seconds: float | None) -> str | None:
        """Returns the Unix account of this user's tasks, unless that is their agent's own."""
        # A leader of 1.5 has only this request. Another NATS account may import only the next.
        try:
            reply = await self.request("user.get", {}, idempotent=True, retry_seconds=0)
        except MesozooError:
            reply = await self.request(
                "task.account", {}, idempotent=True, retry_seconds=retry_seconds
            )
        return reply.get("account")

    async def _send_task(
        self,
        subject: str,
        task: dict[str, Any],
        here: bool,
        headers: dict[str, str],
        envelope: Mapping[str, object] | None = None,
        retry_seconds: float | None = None,
    ) -> dict[str, Any]:
        """Sends the task as the request, or as the field `task` of the `envelope`."""
        if "source" in task:
            task = {**task, "source": await self.upload(task["source"])}
        # Such a task starts in its copy, and `cwd` is relative to that.
        has_source = "source" in task or "sourceOf" in task
        if (here or "cwd" in task) and not has_source:
            task = {**task, "cwd": resolve_directory(task.get("cwd", ""))}
        marker = None
        if here:
            account = await self._fetch_account(retry_seconds)
            task = inherit_environment(task, bool(headers), account)
            if not has_source:
                marker = Marker(task["cwd"])
                task["cwdMarker"] = marker.name
        request = task if envelope is None else {**envelope, "task": task}
        # A host may have yet to look for the marker, and its agent then removes it. That is also
        # possible if the outcome is unknown, because the task may exist.
        keeps_marker = False
        try:
            reply = await self.request(
                subject, request, idempotent=True, headers=headers, retry_seconds=retry_seconds
            )
            keeps_marker = reply.get("keepsMarker", False)
            return reply
        except BaseException as error:
            keeps_marker = not getattr(error, "definite", True)
            raise
        finally:
            if marker and not keeps_marker:
                marker.remove()

    async def upload(self, directory: Text) -> str:
        """Sends what the cluster lacks of a directory, and returns an id to use as `source`."""
        # Its imports would slow down every program that sends no directory.
        from ._sources.upload import upload_directory

        if not (path := os.fspath(directory)):
            raise refuse_argument("source", 'it is empty; the current directory is "."')
        return path if _SOURCE_ID.fullmatch(path) else await upload_directory(self, path)

    async def wait(
        self, *tasks: TaskReference, timeout_seconds: Duration | None = None
    ) -> list[Result]:
        """Returns the results in argument order, and logs why a task does not start.

        On TimeoutError, the tasks keep running. So they do on DEADLOCK, which only a wait inside
        a task raises.
        """
        if any(isinstance(task, list | tuple) for task in cast(Sequence[object], tasks)):
            raise refuse_argument("tasks", "write wait(*tasks)")
        seconds = to_seconds(timeout_seconds)
        until = time.monotonic() + seconds
        names = list(dict.fromkeys(map(str, tasks)))
        reporter = WaitReporter(self)
        ended: dict[str, Result] = {}
        for start in range(0, len(names), TASKS_PER_WAIT):
            batch = names[start : start + TASKS_PER_WAIT]
            async with WaitGuard(self) as guard:
                results = await self._wait_for_batch(batch, until, reporter, guard)
            if isinstance(results, str):
                found = await explain_wait(self, results)
                reason = f": {found[1]}" if found else ""
                raise TimeoutError(f"not all tasks have ended after {seconds:g} s{reason}")
            # A reply has each task once, so it is shorter if an id and a number mean the same one.
            # And it has room for only some large reports, but always for that of a single task.
            for at, name in enumerate(batch):
                if len(batch) == 1 or (len(results) == len(batch) and "omitted" not in results[at]):
                    ended[name] = results[at]
                else:
                    [ended[name]] = await self.wait(name, timeout_seconds=until - time.monotonic())
        return [ended[str(task)] for task in tasks]

    async def _wait_for_batch(
        self, names: Sequence[str], until: float, reporter: WaitReporter, guard: WaitGuard
    ) -> list[Result] | str:
        """Returns the results, or at the time `until` the name of a task that has not ended."""
        pending = names[0]
        while True:
            left = max(0, until - time.monotonic())
            request = {"taskIds": names, "timeoutSeconds": min(LONG_POLL_SECONDS, left)}
            try:
                # After an outage the request would ask for more time than is left.
                patience = max(0, left - LONG_POLL_SECONDS)
                reply = await self.request(
                    "task.wait", request, idempotent=True, retry_seconds=patience
                )
            except MesozooError as error:
                if not is_transient(error):
                    raise
            else:
                if reply["ended"]:
                    return cast(list[Result], reply["tasks"])
                unended = (task["taskId"] for task in reply["tasks"] if not has_ended(task))
                pending = next(unended, pending)
            if time.monotonic() >= until:
                return pending
            await reporter.check(pending)
            # A wait with a timeout ends by itself, and then frees its task.
            if until == math.inf:
                await guard.require_progress(pending)
            await asyncio.sleep(min(_PAUSE_SECONDS, until - time.monotonic()))

    async def results(
        self, array: TaskReference, *, timeout_seconds: Duration | None = None
    ) -> list[Result]:
        """Waits for an array, and returns its elements' results in the order of their indices.

        For the retry of an array, that includes the elements of the earlier runs.
        """
        await self.wait(array, timeout_seconds=timeout_seconds)
        return await self.wait(*(await self._list_elements(await self.get(array))).values())

    async def _list_elements(self, task: Task) -> dict[int | None, str]:
        """Returns the ids by index. A task that is no array has itself, under None."""
        if "array" not in task["request"]:
            return {None: task["taskId"]}
        elements: dict[int, str] = {}
        for run in await self._list_runs(task):
            elements |= _list_own_elements(run)
        return {index: elements[index] for index in sorted(elements)}

    async def _list_runs(self, task: Task) -> list[Task]:
        """Returns the first run of a retry, and all retries of it up to this one, oldest first.

        A retry skips the elements that another has taken, so its own ancestors are not enough.
        """
        first = task
        while earlier_id := _get_earlier_id(first):
            earlier = await self.get(earlier_id)
            # `retryOf` is only a label. Falling numbers rule out a cycle.
            if earlier["number"] >= first["number"] or earlier["owner"] != task["owner"]:
                break
            first = earlier
        if first is task:
            return [task]
        runs = {first["taskId"]: first}
        found = self.tasks(name=first["name"], since_ms=first["submittedAtMs"])
        for run in sorted([run async for run in found], key=lambda run: run["number"]):
            is_retry = run["owner"] == task["owner"] and _get_earlier_id(run) in runs
            if is_retry and run["number"] < task["number"]:
                runs[run["taskId"]] = run
        return [*runs.values(), task]

    async def position(self) -> str:
        """Returns the position of the latest end. A new consumer stores it before it submits."""
        return str((await self.request("task.ends", {"after": "now"}, idempotent=True))["position"])

    async def events(self, *, after: str) -> AsyncGenerator[End]:
        """Yields every end after a position, "now" or "oldest".

        Raises POSITION_EXPIRED or POSITION_INVALID instead of skipping an end.
        """
        # The first request does not wait: repeating it later would move "now".
        request: dict[str, object] = {"after": after}
        while True:
            page = await self._poll("task.ends", request)
            for end in page["ends"]:
                yield end
            request = {"after": page["position"], "timeoutSeconds": LONG_POLL_SECONDS}

    async def _poll(self, subject: str, request: Mapping[str, object]) -> dict[str, Any]:
        """Sends a request of someone who waits for a task, and so for the end of an outage too."""
        return await self.request(subject, request, idempotent=True, retry_seconds=math.inf)

    async def get(self, task_id: TaskReference) -> Task:
        """Returns the task with its request, state and attempts."""
        return cast(Task, await self.request("task.get", {"taskId": task_id}, idempotent=True))

    async def tasks(self, **filters: Unpack[Filter]) -> AsyncGenerator[Task]:
        """Iterates over all matching tasks in id order."""
        request = from_keywords(filters)
        while True:
            page = await self.request("task.list", request, idempotent=True)
            for task in page["tasks"]:
                yield task
            if not page["more"] or not page["tasks"]:
                return
            request["after"] = page["tasks"][-1]["taskId"]

    async def output(self, task_id: TaskReference, stream: Stream = "stdout") -> bytes:
        """Returns the output of the last attempt so far. Raises NO_OUTPUT if a part is gone."""
        gaps: list[MesozooError] = []
        # The reads name the attempt, because the task may start again between two of them.
        if not (attempt := (await self.get(task_id))["attempts"]):
            raise MesozooError("NO_OUTPUT", f"no output of task {task_id} is available")
        request = {"taskId": task_id, "attempt": attempt, "stream": stream, "offset": 0}
        output = b"".join([data async for data in self._read_output(request, gaps)])
        if gaps:
            raise gaps[0]
        return output

    async def _read_output(
        self, request: dict[str, Any], gaps: list[MesozooError]
    ) -> AsyncGenerator[bytes]:
        """Yields what exists now, advances the request's `offset`, and adds to `gaps`."""
        size = request["offset"]
        while True:
            chunk = await self.request("task.output", request, idempotent=True)
            if chunk["size"] < size:
                part = f"the {request['stream']} of task {request['taskId']}"
                raise MesozooError("NO_OUTPUT", f"{part} was shortened while it was being read")
            size = chunk["size"]
            data = decode_data(chunk)
            if (count := chunk["offset"] - request["offset"]) > 0:
                part = f"{count} bytes of the {request['stream']} of task {request['taskId']}"
                message = f"{part} were dropped; follow() yields the rest"
                gaps.append(MesozooError("NO_OUTPUT", message))
            if chunk.get("mayHaveGap") and not gaps:
                part = f"a part of the {request['stream']} of task {request['taskId']}"
                message = f"{part} may be missing: the Docker engine was restarted while it ran"
                gaps.append(MesozooError("NO_OUTPUT", message))
            request["offset"] = chunk["offset"] + len(data)
            yield data
            if not data:
                return
            if "access" in chunk:
                files = TaskFiles(self, chunk["access"], self.retry_seconds)
                ranges = files.read_stream(request["stream"], request["offset"], size)
                try:
                    async with aclosing(ranges):
                        async for data in ranges:
                            request["offset"] += len(data)
                            yield data
                except MesozooError as error:
                    # NO_OUTPUT is a gap, whose length the next reply of the master tells.
                    if error.code != "NO_OUTPUT":
                        raise
            if request["offset"] >= size:
                return

    async def follow(
        self, task_id: TaskReference, stream: Stream | None = None
    ) -> AsyncGenerator[str]:
        """Yields the text of one stream or both as it is written, until the task has ended.

        It begins at the start of the present attempt, and yields a `NewAttempt` before each that
        follows. At the end it raises NO_OUTPUT if a part was gone.
        """
        async with (
            WaitGuard(self) as guard,
            aclosing(self._follow(task_id, stream, guard)) as texts,
        ):
            async for text in texts:
                yield text

    async def _follow(
        self, task_id: TaskReference, stream: Stream | None, guard: WaitGuard
    ) -> AsyncGenerator[str]:
        reporter = WaitReporter(self)
        streams = [stream] if stream else ["stdout", "stderr"]
        decoders = [codecs.getincrementaldecoder("utf-8")("replace") for _ in streams]
        reads: list[dict[str, Any]] = []
        gaps: list[MesozooError] = []
        while True:
            task = cast(Task, await self._poll("task.get", {"taskId": task_id}))
            if "array" in task:
                raise refuse_argument(
                    str(task_id), f"it is an array; follow an element: {task_id}_N"
                )
            attempt = reads[0]["attempt"] if reads else task["attempts"]
            if attempt > 0 and not reads:
                start = {"taskId": task["taskId"], "attempt": attempt, "offset": 0}
                reads = [{**start, "stream": name} for name in streams]
            is_last = attempt == task["attempts"] and has_ended(task)
            for read, decoder in zip(reads, decoders, strict=False):
                try:
                    async for data in self._read_output(read, gaps):
                        if text := decoder.decode(data):
                            yield text
                except MesozooError as error:
                    # An attempt has no output while it starts, or after its host was lost.
                    is_missing = is_transient(error) or error.code in ("NO_OUTPUT", "NO_AGENT")
                    has_run = "startedAtMs" in task.get("attempt", {})
                    if not is_missing or (is_last and has_run):
                        raise
            if is_last and gaps:
                raise gaps[0]
            if is_last:
                return
            if attempt < task["attempts"]:
                # The attempt may have ended within a character.
                if rest := "".join(decoder.decode(b"", final=True) for decoder in decoders):
                    yield rest
                reads = [{**read, "attempt": attempt + 1, "offset": 0} for read in reads]
                mark = NewAttempt()
                mark.number = attempt + 1
                yield mark
            await reporter.check(task["taskId"])
            await guard.require_progress(task["taskId"])
            await asyncio.sleep(_FOLLOW_PAUSE_SECONDS)

    async def read_file(self, task_id: TaskReference, path: Text) -> bytes:
        """Returns a file of the task's working directory or sandbox."""
        files = await TaskFiles.open(self, str(task_id), self.retry_seconds)
        return b"".join([data async for data in files.read(os.fspath(path))])

    async def artifacts(self, task_id: TaskReference, directory: Text = ".") -> list[Path]:
        """Waits for a task, copies its `artifacts` into the directory, and returns the files.

        Each element of an array gets a subdirectory with its index. Raises NO_FILE, and copies
        nothing, unless the task or all elements have finished.
        """
        await self.wait(task_id)
        task = await self.get(task_id)
        if not (patterns := task["request"].get("artifacts")):
            raise MesozooError("NO_FILE", f"task {task_id} declares no artifacts; see read_file")
        elements = await self._list_elements(task)
        for result in await self.wait(*elements.values()):
            if result["state"] != "TASK_FINISHED":
                problem = f"task {result['taskId']} has no artifacts: it is {result['state']}"
                raise MesozooError("NO_FILE", problem)
        own_index = task["request"]["env"].get("MESOZOO_INDEX")
        copies: list[Path] = []
        for index, element_id in elements.items():
            files = await TaskFiles.open(self, element_id, self.retry_seconds)
            target = Path(directory, "" if index is None else str(index))
            for pattern in patterns:
                for path in await files.match(pattern, int(own_index) if own_index else index):
                    copies += await files.download(path, target)
        return copies

    async def explain(self, task_id: TaskReference) -> str:
        """Explains the task's state in one sentence."""
        reply = await self.request("task.explain", {"taskId": task_id}, idempotent=True)
        return str(reply["summary"])

    async def kill(self, task_id: TaskReference) -> None:
        """Returns without waiting for the task to end. Ignores a task that has already ended."""
        try:
            await self.request("task.kill", {"taskId": task_id}, idempotent=True)
        except MesozooError as error:
            if error.code != "TASK_ENDED":
                raise

    async def hold(self, task_id: TaskReference) -> None:
        """Keeps a waiting task from starting until it is released."""
        await self.request("task.hold", {"taskId": task_id}, idempotent=True)

    async def release(self, task_id: TaskReference) -> None:
        """Lets a held task start."""
        await self.request("task.release", {"taskId": task_id})

    async def retry(
        self,
        /,
        task_id: TaskReference,
        *,
        source: Text | None = None,
        install: str | Install | None = None,
        **changes: object,
    ) -> str:
        """Reruns an ended task, or an array's unsuccessful elements. Returns the new task's id.

        `changes` are those of `mz.task.change`, for example `resources={"mem": 500}`. With
        `source`, the new task runs in a copy of that directory.
        """
        request = {
            "taskId": task_id,
            "idempotencyKey": _create_key(),
            "changes": from_keywords(changes) or None,
            "source": None if source is None else await self.upload(source),
            "install": install,
        }
        return str((await self.request("task.retry", request, idempotent=True))["taskId"])

    async def schedule(
        self,
        expression: str,
        *,
        time_zone: str = "UTC",
        here: bool = False,
        **task: Unpack[Request],
    ) -> dict[str, Any]:
        """Adds a schedule under the task's name, and returns it: `nextAtMs` is its first run."""
        envelope = {"schedule": expression, "timeZone": time_zone}
        return await self._send_task("cron.add", from_keywords(task), here, {}, envelope)

    async def run_schedule(self, name: str) -> list[str]:
        """Runs a schedule now, in addition to its due times. Returns the ids of its tasks."""
        reply = await self.request("cron.run", {"name": name})
        return [task["taskId"] for task in reply["tasks"]]


class PendingCluster:
    """What `connect` returns. Await it, or use it in `async with`, which closes the connection."""

    def __init__(self, connector: Connector, name: str, retry_seconds: float) -> None:
        self._connector = connector
        self._name = name
        self._retry_seconds = retry_seconds

    def __await__(self) -> Generator[Any, None, Cluster]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> Cluster:
        connection = await self._connector.open(self._retry_seconds)
        self._cluster = Cluster(connection, self._name, self._retry_seconds)
        self._cluster._restore = self._connector.restore
        return self._cluster

    async def __aexit__(self, *_: object) -> None:
        await self._cluster.close()


def connect(
    servers: str | None = None,
    *,
    context: str | None = None,
    config: Text | None = None,
    cluster: str | None = None,
    retry_seconds: Duration = 60,
    **options: Any,
) -> PendingCluster:
    """Connects to the cluster that the `mesozoo` command would use, with the same login.

    The first four arguments are the command's `--nats`, `--context`, `--config` and `--cluster`.
    `options`, such as `user` and `password`, go to nats.connect. Raises UNAVAILABLE, AUTH_FAILED or
    BAD_ARGUMENT within seconds. But a login with the Unix account is tried for `retry_seconds`
    while the host's supervisor runs and does not refuse it.
    """
    address = resolve_address(
        servers, context, None if config is None else os.fspath(config), cluster
    )
    return PendingCluster(Connector(address, options), address.cluster, to_seconds(retry_seconds))


def _create_key() -> str:
    return f"mesozoo-auto/{secrets.token_hex(16)}"


def _get_earlier_id(task: Task) -> str:
    """Returns the id of the task or array that this one retries, or an empty text."""
    return re.sub(r"_\d+$", "", task["request"].get("labels", {}).get("retryOf", ""))


def _list_own_elements(run: Task) -> dict[int, str]:
    """Returns the ids of the elements that one run of an array has, by index."""
    if (array := run["request"].get("array")) is None:
        # The retry of a single element is a plain task, which has its index in its environment.
        index = run["request"].get("env", {}).get("MESOZOO_INDEX", "")
        return {int(index): run["taskId"]} if index.isdecimal() else {}
    elements: dict[int, str] = {}
    for part in array.get("indices", f"1-{len(array.get('values', []))}").split(","):
        first, last, step = re.findall(r"(\d+)(?:-(\d+)(?::(\d+))?)?", part)[0]
        for number in range(int(first), int(last or first) + 1, int(step or 1)):
            elements[number] = f"{run['taskId']}_{number}"
    return elements
