"""Builds the task request for a function's calls. runner.py describes the files."""

import base64
import json
import os
import re
import secrets
import shlex
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any

from .._environment import resolve_directory
from .._errors import refuse_argument
from . import pickling, runner

# The positional and keyword arguments of the calls that one task makes.
Chunk = Sequence[tuple[tuple[Any, ...], Mapping[str, Any]]]

# By these labels, another process finds what it needs to fetch the results.
VALUES_LABEL = "mesozoo.python.values"
CHUNKSIZE_LABEL = "mesozoo.python.chunksize"
CALLS_FILE_LABEL = "mesozoo.python.callsFile"
# Set if the task has started with fewer slots than this, or held, because other calls had them.
MAX_WORKERS_LABEL = "mesozoo.python.maxWorkers"

# A request passes through the quorum, and every element of an array receives all its files. So
# larger calls go into a shared directory, if there is one.
_INLINE_BYTES = 64 * 1024
# Otherwise they may fill the request: `limits.submissionBytes` in base64, less the other fields.
_INLINE_BYTES_MAX = 320 * 1024
_CALLS_FILE = re.compile(r"mesozoo-calls-[0-9a-f]{32}")


@dataclass(frozen=True)
class Template:
    """What all calls of an executor have in common."""

    fields: Mapping[str, Any]
    here: bool
    python: str | None
    scratch: str | None
    initializer: Callable[..., object] | None
    initargs: tuple[Any, ...]


def build_request(
    template: Template,
    function: Callable[..., object],
    chunks: Sequence[Chunk],
    chunksize: int | None,
) -> dict[str, Any]:
    """`chunksize` is None for a single call, which is no array. May create a calls file.

    Raises pickle's errors, and BAD_ARGUMENT if large arguments have no shared directory.
    """
    fields = template.fields
    calls = _store_calls(_pickle_calls(template, function, chunks), template)
    # Without this environment, a host's own Python is meant.
    has_own_python = template.here and "image" not in fields and template.python is None
    python = template.python or (sys.executable if has_own_python else "python3")
    settings = {
        "python": "{}.{}".format(*sys.version_info),
        "path": [resolve_directory(path) for path in sys.path] if has_own_python else [],
        "calls": calls if isinstance(calls, str) else "calls",
        "count": len(chunks),
        "isArray": chunksize is not None,
    }
    files = [
        {"path": "mesozoo_call.py", "data": Path(runner.__file__).read_text()},
        {"path": "call.json", "data": json.dumps(settings)},
    ]
    labels = {
        VALUES_LABEL: str(sum(map(len, chunks))),
        CHUNKSIZE_LABEL: str(chunksize or 1),
    }
    if isinstance(calls, str):
        labels[CALLS_FILE_LABEL] = calls
    else:
        files.append({"path": "calls", "dataBase64": base64.b64encode(calls).decode()})
    return {
        "name": _name_function(function),
        **fields,
        # Unbuffered, so that a killed call has not lost the end of its output.
        "command": f'exec {shlex.quote(python)} -u "$MESOZOO_SANDBOX/mesozoo_call.py"',
        "keepsReport": True,
        "files": [*fields.get("files", []), *files],
        "labels": {**fields.get("labels", {}), **labels},
        **({} if chunksize is None else {"array": {"indices": f"0-{len(chunks) - 1}"}}),
    }


def limit_request(request: dict[str, Any], slots: int, slots_max: int) -> dict[str, Any]:
    """Lets only `slots` of the calls run at once. It may get up to `slots_max` later."""
    if "array" in request:
        request = {**request, "array": {**request["array"], "atOnce": max(1, slots)}}
    if slots == slots_max:
        return request
    labels = {**request["labels"], MAX_WORKERS_LABEL: str(slots_max)}
    return {**request, "held": slots == 0, "labels": labels}


def _pickle_calls(
    template: Template, function: Callable[..., object], chunks: Sequence[Chunk]
) -> Iterator[bytes]:
    # In one pickle, the initializer and the function share their global variables.
    part = pickling.dump((function, template.initializer, template.initargs))
    offsets = bytearray()
    offset = 0
    for chunk in chunks:
        yield part
        offset += len(part)
        offsets += offset.to_bytes(8, "big")
        part = pickling.dump(chunk)
    yield part
    yield bytes(offsets)


def _store_calls(parts: Iterator[bytes], template: Template) -> bytes | str:
    """Returns the content if it goes into the request, or else the path of its new file."""
    directory = template.scratch
    if directory is None and template.here:
        directory = resolve_directory(template.fields.get("cwd", ""))
        if not os.access(directory, os.W_OK):
            directory = None
    first: list[bytes] = []
    size = 0
    for part in parts:
        first.append(part)
        size += len(part)
        if size > (_INLINE_BYTES_MAX if directory is None else _INLINE_BYTES):
            break
    else:
        return b"".join(first)
    if directory is None:
        problem = f"arguments of more than {_INLINE_BYTES_MAX // 1024} KiB need a shared directory"
        raise refuse_argument("scratch", f"{problem}; name one with Executor(scratch=...)")
    path = os.path.join(directory, f"mesozoo-calls-{secrets.token_hex(16)}")
    try:
        with open(path, "xb", opener=partial(os.open, mode=0o600)) as file:
            file.writelines(chain(first, parts))
            file.flush()
            os.fsync(file.fileno())
    except BaseException:
        remove_calls_file(path)
        raise
    return path


def remove_calls_file(path: str | None) -> None:
    """The path may come from a label, which can be changed, so only a calls file is removed."""
    if path is not None and _CALLS_FILE.fullmatch(os.path.basename(path)):
        with suppress(OSError):
            os.unlink(path)


def _name_function(function: Callable[..., object]) -> str:
    while isinstance(function, partial):
        function = function.func
    name = getattr(function, "__name__", type(function).__name__)
    return re.sub(r"^[^A-Za-z0-9]+|[^A-Za-z0-9._-]", "", name)[:63] or "call"
