"""Turns the end of a call's task into its values or its exception."""

import asyncio
import base64
import json
import linecache
import logging
import math
import re
import time
import zlib
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from .._cluster import Cluster
from .._errors import CallError, CallFailure, MesozooError, RemoteTraceback
from .._files import TaskFiles, decode_data
from .._types.replies import Result
from . import pickling

# Returns the values of the call's chunk, or raises its exception. It unpickles, which can take long
# and runs the user's code, so it must not be called on the event loop.
Outcome = Callable[[], list[Any]]

# An agent limits the file requests of a user, and each download has several in flight.
_DOWNLOADS_PER_AGENT = 3
_TRY_SECONDS = 5
_PAUSE_SECONDS = 1
_CONCURRENT_OUTPUT_READS = 16
_OUTPUT_BYTES = 2000
_OUTPUT_SECONDS = 5
_NO_SUCH_PROGRAM = (126, 127)
# A frame of a traceback, without a line of source code below it.
_BARE_FRAME = re.compile(r'^  File "(.*)", line (\d+), in .*\n(?!    )', re.M)

_log = logging.getLogger("mesozoo")


class ResultLost(CallError):
    """A call has ended, but its host no longer serves its large result."""


class OutcomeLoader:
    """`agent_seconds` is how long a result waits for the agent that has it."""

    def __init__(self, cluster: Cluster, agent_seconds: float) -> None:
        self._cluster = cluster
        self._agent_seconds = agent_seconds
        # By agent, so that one that is away does not delay the results of the others.
        self._downloads = defaultdict[str, asyncio.Semaphore](
            lambda: asyncio.Semaphore(_DOWNLOADS_PER_AGENT)
        )
        self._output_reads = asyncio.Semaphore(_CONCURRENT_OUTPUT_READS)

    async def load(self, result: Result) -> Outcome:
        """`result` must be that of this user's task, because unpickling runs code.

        Raises CallError, which is a ResultLost if running the call again would help.
        """
        task_id = result["taskId"]
        if "report" in result.get("omitted", []):
            [result] = await self._cluster.wait(task_id)
        index = re.search(r"_\d+$", task_id)
        call = f"call {result['number']}{index[0] if index else ''} ({result['name']})"
        report: dict[str, Any] = {}
        # A call that was killed while it wrote its report has left a part of it.
        with suppress(ValueError, TypeError):
            report = dict(json.loads(result.get("report", "")))
        # A call that is killed between two attempts still has the report of the first.
        if result["state"] == "TASK_KILLED" and report.get("kind") != "value":
            report = {}
        if "base64" in report:
            pickled = base64.b64decode(report["base64"])
        elif "file" in report:
            pickled = await self._download(task_id, report, call)
        else:
            kind, problem = _describe_failure(result, report)
            is_silent = result.get("attempts") == 0 or "problem" in report
            output = "" if is_silent else await self._read_output_end(task_id)
            raise CallError(kind, task_id, f"{call} {problem}", output)
        load = _load_values if report["kind"] == "value" else _raise
        return partial(load, pickled, task_id, call)

    async def _download(self, task_id: str, report: dict[str, Any], call: str) -> bytes:
        lost = f"{call} has ended, but its result is lost"
        until: float | None = None
        while True:
            access = await self._cluster._poll("task.files", {"taskId": task_id})
            files = TaskFiles(self._cluster, access, _TRY_SECONDS)
            try:
                async with self._downloads[access["agentId"]]:
                    pickled = b"".join([data async for data in files.read(report["file"])])
                break
            except MesozooError as error:
                if error.code not in ("NO_FILE", "NO_AGENT", "CONNECTION_LOST"):
                    raise
                if error.code == "NO_FILE" or time.monotonic() >= (until or math.inf):
                    raise ResultLost("lost", task_id, f"{lost}: {error.message}") from None
            if until is None:
                until = time.monotonic() + self._agent_seconds
                _log.warning("mesozoo: the result of %s waits for %s", call, access["hostname"])
            await asyncio.sleep(_PAUSE_SECONDS)
        if zlib.crc32(pickled) != report["crc32"]:
            raise ResultLost("lost", task_id, f"{lost}: its file is damaged")
        return pickled

    async def _read_output_end(self, task_id: str) -> str:
        """Returns what can be read soon: the host may be the cause of the failure."""
        read = partial(self._cluster.request, "task.output", idempotent=True)
        ends: list[bytes] = []
        with suppress(MesozooError, TimeoutError):
            async with self._output_reads, asyncio.timeout(_OUTPUT_SECONDS):
                for stream in ("stdout", "stderr"):
                    request = {"taskId": task_id, "stream": stream, "length": _OUTPUT_BYTES}
                    chunk = await read(request)
                    if (offset := chunk["size"] - _OUTPUT_BYTES) > 0:
                        chunk = await read({**request, "offset": offset})
                    ends.append(decode_data(chunk).rstrip())
        return b"\n".join(filter(None, ends)).decode(errors="replace")


def _load_values(pickled: bytes, task_id: str, call: str) -> list[Any]:
    try:
        return list(pickling.load(pickled))
    except Exception as cause:
        problem = f"{call} has returned a value that cannot be unpickled here: {cause!r}"
        raise CallError("result", task_id, problem) from cause


def _raise(pickled: bytes, task_id: str, call: str) -> list[Any]:
    host, text, name, exception = pickling.load(pickled)
    try:
        error = pickling.load(exception)
    except Exception:
        error = None
    if not isinstance(error, BaseException):
        problem = f"{call} has raised {name}, which cannot be pickled and restored"
        error = CallError("result", task_id, problem)
    raise error from RemoteTraceback(f"{call} on {host}\n{_BARE_FRAME.sub(_add_source, text)}")


def _add_source(frame: re.Match[str]) -> str:
    """A host lacks the source of a notebook's cells, which this process has."""
    line = linecache.getline(frame[1], int(frame[2])).strip()
    return f"{frame[0]}    {line}\n" if line else frame[0]


def _describe_failure(result: Result, report: dict[str, Any]) -> tuple[CallFailure, str]:
    reason = result.get("reason", "")
    message = result.get("message") or result.get("signal")
    detail = f": {message}" if message else ""
    if "problem" in report:
        return report["kind"], report["problem"]
    if reason == "REASON_CONTAINER_LIMITATION_MEMORY" or "memoryKill" in result:
        return "memory", f"ran out of memory{detail.replace('--mem', 'Executor(mem=...)')}"
    if reason in ("REASON_MAX_COMPLETION_TIME_REACHED", "REASON_DEADLINE_REACHED"):
        return "time_limit", f"ran out of time{detail}"
    if result["state"] == "TASK_KILLED" or result.get("signal") in ("SIGKILL", "SIGTERM"):
        return "killed", f"was killed{detail}"
    if result["state"] == "TASK_LOST":
        return "lost", f"was lost{detail}"
    if result.get("exitCode") in _NO_SUCH_PROGRAM:
        return "python", "found no Python on its host; name it with Executor(python=...)"
    if result.get("reportTruncated"):
        return "result", "has ended too long ago: the cluster no longer keeps its result"
    return "crashed", f"has ended without a result{detail}"
