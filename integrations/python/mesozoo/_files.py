"""Reads a task's files and long output from its agent, over NATS, and not through a master."""

import asyncio
import base64
import os
import re
import time
import zlib
from collections import deque
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from ._connection.requester import Requester
from ._errors import MesozooError, is_transient

_RANGES_IN_FLIGHT = 4
# An agent sends at most `limits.rawChunkBytes` at once.
_RANGE_BYTES_MIN, _FIRST_RANGE_BYTES, _RANGE_BYTES_MAX = 16 * 1024, 128 * 1024, 512 * 1024
# On a slow link, a full window would outlast the timeouts of its own and of other requests.
_QUICK_REPLY_SECONDS = 0.25
_SLOW_REPLY_SECONDS = 1
# Of an artifact's name: sbatch's, such as %3a, and GNU parallel's, such as {/.}.
_PLACEHOLDER = re.compile(r"%\d*.|\{[/.]*\}")


def decode_data(chunk: Mapping[str, Any]) -> bytes:
    """A reply has bytes that are valid UTF-8 as `data`, and others as `dataBase64`."""
    return chunk.get("data", "").encode() or base64.b64decode(chunk.get("dataBase64", ""))


class TaskFiles:
    """Paths are relative to the task's working directory, or else to its sandbox.

    The methods raise NO_FILE, or NO_AGENT if the agent is away for `retry_seconds`.
    """

    def __init__(self, requester: Requester, access: Mapping[str, str], retry_seconds: float):
        self._requester = requester
        self._access = access
        self._retry_seconds = retry_seconds

    @classmethod
    async def open(cls, requester: Requester, task_id: str, retry_seconds: float) -> TaskFiles:
        access = await requester.request(
            "task.files", {"taskId": task_id}, idempotent=True, retry_seconds=retry_seconds
        )
        return cls(requester, access, retry_seconds)

    async def read(self, path: str) -> AsyncGenerator[bytes]:
        """Yields as many bytes as the file had at first, then raises if they mix two versions.

        A log that only grows is no such mix, so a file that has changed is read again and compared.
        """
        request = {"do": "read", "path": path}
        modified_times: set[float] = set()
        size = checksum = second_checksum = 0
        async with aclosing(self._read_ranges(request, path, 0, None, modified_times)) as ranges:
            async for data in ranges:
                size, checksum = size + len(data), zlib.crc32(data, checksum)
                yield data
        if len(modified_times) == 1:
            return
        async for data in self._read_ranges(request, path, 0, size):
            second_checksum = zlib.crc32(data, second_checksum)
        if second_checksum != checksum:
            raise MesozooError("NO_FILE", f"{path} was rewritten while it was being read")

    def read_stream(self, stream: str, start: int, end: int) -> AsyncGenerator[bytes]:
        """Yields a part of stdout or stderr. Raises NO_OUTPUT if its start was dropped."""
        return self._read_ranges({"do": "readStream", "stream": stream}, stream, start, end)

    async def _read_ranges(
        self,
        request: Mapping[str, object],
        name: str,
        offset: int,
        end: int | None,
        modified_times: set[float] | None = None,
    ) -> AsyncGenerator[bytes]:
        """Requests more only as the bytes are taken, as runtime/agent/task-files/chunks.ts does."""
        window: deque[tuple[int, asyncio.Task[dict[str, Any]]]] = deque()
        next_length, length_max, requested = _FIRST_RANGE_BYTES, _RANGE_BYTES_MAX, offset

        async def read(start: int, length: int) -> dict[str, Any]:
            nonlocal next_length
            sent = time.monotonic()
            chunk = await self._ask(**request, offset=start, length=length)
            if (seconds := time.monotonic() - sent) < _QUICK_REPLY_SECONDS:
                next_length = length * 2
            elif seconds > _SLOW_REPLY_SECONDS:
                next_length = max(_RANGE_BYTES_MIN, length // 2)
            if zlib.crc32(chunk["data"]) != chunk["crc32"]:
                raise MesozooError("CONNECTION_LOST", f"{name} was damaged in transit: try again")
            if modified_times is not None:
                modified_times.add(chunk["modifiedAtMs"])
            return chunk

        def discard_window() -> None:
            while window:
                if not (task := window.pop()[1]).cancel() and not task.cancelled():
                    task.exception()  # Otherwise asyncio logs it.

        if end is None:
            first = await read(offset, next_length)
            end = int(first["size"])
            requested = offset = offset + len(first["data"])
            yield first["data"]
        try:
            while offset < end:
                while len(window) < _RANGES_IN_FLIGHT and requested < end:
                    length = min(next_length, length_max, end - requested)
                    window.append((length, asyncio.create_task(read(requested, length))))
                    requested += length
                length, reply = window.popleft()
                if not (data := (await reply)["data"][:length]):
                    raise MesozooError("NO_FILE", f"{name} was truncated while it was being read")
                offset += len(data)
                # The agent sends less at a time, so the replies that follow begin after a gap.
                if len(data) < length:
                    length_max, requested = len(data), offset
                    discard_window()
                yield data
        finally:
            discard_window()

    async def download(self, path: str, directory: Path) -> list[Path]:
        """Copies a file or directory to the same path below `directory`. Returns the files."""
        entry, children = await self._list(path)
        target = directory / path
        if entry["kind"] == "directory":
            for child in children:
                if "error" in child:
                    raise MesozooError("NO_FILE", f"{path}/{child['name']}: {child['error']}")
            target.mkdir(parents=True, exist_ok=True)
            names = [child["name"] for child in children if child["kind"] != "other"]
            return [
                file for name in names for file in await self.download(f"{path}/{name}", directory)
            ]
        target.parent.mkdir(parents=True, exist_ok=True)
        # The target may be the source, in a shared directory, so it is replaced only at the end.
        draft = target.with_name(f".mesozoo-{os.urandom(8).hex()}.part")
        try:
            with draft.open("xb") as file:
                async for data in self.read(path):
                    await asyncio.to_thread(file.write, data)
            draft.chmod(entry["mode"] & 0o777 | 0o600)
            draft.replace(target)
        finally:
            draft.unlink(missing_ok=True)
        return [target]

    async def match(self, artifact: str, index: int | None) -> list[str]:
        """Returns the paths that an entry of `artifacts` names."""

        def expand(placeholder: re.Match[str]) -> str:
            text = placeholder[0]
            if text.endswith("a") and index is not None:
                return str(index).zfill(int(text[1:-1] or 0))
            return "%" if text == "%%" else "*"

        paths = ["."]
        for pattern in Path(_PLACEHOLDER.sub(expand, artifact)).parts:
            if not re.search(r"[*?[]", pattern):
                paths = [f"{path}/{pattern}" for path in paths]
                continue
            paths = [
                f"{path}/{child['name']}"
                for path in paths
                for child in (await self._list(path))[1]
                if fnmatchcase(child["name"], pattern)
            ]
        return [os.path.normpath(path) for path in paths]

    async def _list(self, path: str) -> tuple[dict[str, Any], list[dict[str, Any]]]:
        children: list[dict[str, Any]] = []
        while True:
            page = await self._ask(
                do="list", path=path, after=children[-1]["name"] if children else None
            )
            children += page["entries"]
            if not page["more"] or not page["entries"]:
                break
        # A name from a broken or hostile agent must not lead out of the target directory.
        if any("/" in child["name"] or child["name"] in ("", ".", "..") for child in children):
            raise MesozooError("NO_FILE", f"the agent has listed an invalid name in {path}")
        return page["entry"], children

    async def _ask(self, **request: object) -> dict[str, Any]:
        try:
            return await self._requester._request_binary(
                self._access["subject"].partition(".")[2],
                {**request, "grant": self._access["grant"]},
                self._retry_seconds,
            )
        except MesozooError as error:
            if not is_transient(error):
                raise
            problem = (
                f"the agent on {self._access['hostname']}, which has the files, does not answer"
            )
            raise MesozooError("NO_AGENT", f"{problem}; try again when it is back") from error
