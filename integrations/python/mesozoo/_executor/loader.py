"""Gets the outcome of a call from the end of its task."""

import asyncio
import base64
import logging
import math
import re
import time
import zlib
from collections import defaultdict
from functools import partial
from typing import Any

from .._calls.outcomes import Outcome, explain_failure, load_outcome, parse_report, show_notes
from .._cluster import Cluster
from .._errors import CallError, MesozooError
from .._files import TaskFiles
from .._types.replies import Result

# An agent limits the file requests of a user, and each download has several in flight.
_DOWNLOADS_PER_AGENT = 3
_TRY_SECONDS = 5
_PAUSE_SECONDS = 1
_CONCURRENT_OUTPUT_READS = 16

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
        report = parse_report(result.get("report", ""))
        # A call that is killed between two attempts still has the report of the first.
        if result["state"] == "TASK_KILLED" and report.get("kind") != "value":
            report = {}
        if "base64" in report:
            pickled = base64.b64decode(report["base64"])
        elif "file" in report:
            pickled = await self._download(task_id, report, call)
        else:
            async with self._output_reads:
                kind, problem, output = await explain_failure(self._cluster, result, report)
            raise CallError(kind, task_id, f"{call} {problem}", output)
        has_raised = report["kind"] != "value"
        return partial(_load, has_raised, pickled, report.get("notesBytes", 0), task_id, call)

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


def _load(has_raised: bool, data: bytes, notes_bytes: int, task_id: str, call: str) -> list[Any]:
    view = memoryview(data)
    if notes_bytes:
        show_notes(view[-notes_bytes:])
    return list(load_outcome(has_raised, view[: len(data) - notes_bytes], task_id, call))
