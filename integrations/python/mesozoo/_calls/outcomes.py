"""Turns what a host says about a call into its value or its exception."""

import asyncio
import json
import linecache
import re
import sys
import warnings
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, NoReturn

from .._cluster import Cluster
from .._errors import CallError, CallFailure, MesozooError, RemoteTraceback
from .._files import decode_data
from .._types.replies import Result, Task
from . import pickling

# Returns the call's value, or raises its exception. It unpickles, which can take long and runs the
# user's code, so it must not be called on the event loop.
Outcome = Callable[[], Any]

_OUTPUT_BYTES = 2000
_OUTPUT_SECONDS = 5
_NO_SUCH_PROGRAM = (126, 127)
# A frame of a traceback, without a line of source code below it.
_BARE_FRAME = re.compile(r'^  File "(.*)", line (\d+), in .*\n(?!    )', re.M)

# By file: which warnings have been shown, as each module records for its own.
_warning_registries = defaultdict[str, dict[Any, Any]](dict)


def load_outcome(has_raised: bool, pickled: bytes | memoryview, task_id: str, call: str) -> Any:
    """Returns the value or raises the exception that ../_host/running.py has pickled."""
    if has_raised:
        _raise(pickled, task_id, call)
    try:
        return pickling.load(pickled)
    except Exception as cause:
        problem = f"{call} has returned a value that cannot be unpickled here: {cause!r}"
        raise CallError("result", task_id, problem) from cause


def show_notes(notes: bytes | memoryview) -> None:
    """Prints a call's output and issues its warnings. Raises one if a filter says so."""
    issued, output = pickling.load(notes)
    for data, stream in zip(output, (sys.stdout, sys.stderr), strict=False):
        # The call has not failed because this process cannot print.
        with suppress(OSError, ValueError, AttributeError):
            stream.write(data.decode(errors="replace"))
            stream.flush()
    for pickled, text, file, line, module in issued:
        try:
            warning = pickling.load(pickled)
        except Exception:
            warning = UserWarning(text)
        registry = _warning_registries[file]
        warnings.warn_explicit(warning, type(warning), file, line, module, registry)


def throw(error: BaseException) -> NoReturn:
    raise error


def _raise(pickled: bytes | memoryview, task_id: str, call: str) -> NoReturn:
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


def parse_report(text: str) -> dict[str, Any]:
    # A call that was killed while it wrote its report has left a part of it.
    with suppress(ValueError, TypeError):
        return dict(json.loads(text))
    return {}


async def explain_failure(
    cluster: Cluster, result: Result | Task, report: dict[str, Any]
) -> tuple[CallFailure, str, str]:
    """For a task that has ended without an outcome: the kind, the cause, and its last output."""
    is_silent = result.get("attempts") == 0 or "problem" in report
    output = "" if is_silent else await read_output_end(cluster, result["taskId"])
    return *_describe_failure(result, report), output


async def read_output_end(cluster: Cluster, task_id: str) -> str:
    """Returns what can be read soon: the host may be the cause of the failure."""
    read = partial(cluster.request, "task.output", idempotent=True)
    ends: list[bytes] = []
    with suppress(MesozooError, TimeoutError):
        async with asyncio.timeout(_OUTPUT_SECONDS):
            for stream in ("stdout", "stderr"):
                request = {"taskId": task_id, "stream": stream, "length": _OUTPUT_BYTES}
                chunk = await read(request)
                if (offset := chunk["size"] - _OUTPUT_BYTES) > 0:
                    chunk = await read({**request, "offset": offset})
                ends.append(decode_data(chunk).rstrip())
    return b"\n".join(filter(None, ends)).decode(errors="replace")


def _describe_failure(result: Result | Task, report: dict[str, Any]) -> tuple[CallFailure, str]:
    reason = result.get("reason", "")
    message = result.get("message") or result.get("signal")
    detail = f": {message}" if message else ""
    if "problem" in report:
        return report["kind"], report["problem"]
    if reason == "REASON_CONTAINER_LIMITATION_MEMORY" or "memoryKill" in result:
        return "memory", f"ran out of memory{detail.replace('--mem', 'mem=...')}"
    if reason in ("REASON_MAX_COMPLETION_TIME_REACHED", "REASON_DEADLINE_REACHED"):
        return "time_limit", f"ran out of time{detail}"
    if result["state"] == "TASK_KILLED" or result.get("signal") in ("SIGKILL", "SIGTERM"):
        return "killed", f"was killed{detail}"
    if result["state"] == "TASK_LOST":
        return "lost", f"was lost{detail}"
    if result.get("exitCode") in _NO_SUCH_PROGRAM:
        return "python", "found no Python on its host; name it with python=..."
    if result.get("reportTruncated"):
        return "result", "has ended too long ago: the cluster no longer keeps its result"
    return "crashed", f"has ended without a result{detail}"
