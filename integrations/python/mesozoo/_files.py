"""Reads a task's files from its agent, over NATS. Neither a master nor the quorum sees them."""

import asyncio
import base64
import os
import re
import zlib
from collections.abc import AsyncIterator, Mapping
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from ._connection.requester import Requester
from ._errors import MesozooError, is_transient

# The size of an agent's replies: `limits.fileChunkOverNatsBytes`.
_CHUNK_BYTES = 160 * 1024
_CHUNKS_IN_FLIGHT = 4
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
    async def open(cls, requester: Requester, task_id: str, retry_seconds: float) -> "TaskFiles":
        access = await requester.request(
            "task.files", {"taskId": task_id}, idempotent=True, retry_seconds=retry_seconds
        )
        return cls(requester, access, retry_seconds)

    async def read(self, path: str) -> AsyncIterator[bytes]:
        """Yields the bytes that the file had when the first were read."""
        data, size = await self._read_chunk(path, 0)
        yield data
        step = len(data) or _CHUNK_BYTES
        for start in range(len(data), size, step * _CHUNKS_IN_FLIGHT):
            offsets = range(start, min(size, start + step * _CHUNKS_IN_FLIGHT), step)
            chunks = await asyncio.gather(*(self._read_chunk(path, at) for at in offsets))
            for offset, (data, _) in zip(offsets, chunks, strict=True):
                if len(data) < min(step, size - offset):
                    raise MesozooError("NO_FILE", f"{path} was truncated while it was being read")
                yield data[: min(step, size - offset)]

    async def download(self, path: str, directory: Path) -> list[Path]:
        """Copies a file or directory to the same path below `directory`. Returns the files."""
        entry, children = await self._list(path)
        target = directory / path
        if entry["kind"] == "directory":
            target.mkdir(parents=True, exist_ok=True)
            names = [child["name"] for child in children if child["kind"] != "other"]
            return [
                file for name in names for file in await self.download(f"{path}/{name}", directory)
            ]
        target.parent.mkdir(parents=True, exist_ok=True)
        # The target may be the source, in a shared directory, so it is replaced only at the end.
        draft = target.with_name(f".{target.name}.{os.urandom(4).hex()}.part")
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

    async def _read_chunk(self, path: str, offset: int) -> tuple[bytes, int]:
        chunk = await self._ask(do="read", path=path, offset=offset, length=_CHUNK_BYTES)
        if zlib.crc32(data := decode_data(chunk)) != chunk["crc32"]:
            raise MesozooError("CONNECTION_LOST", f"{path} was damaged in transit: try again")
        return data, chunk["size"]

    async def _ask(self, **request: object) -> dict[str, Any]:
        try:
            return await self._requester.request(
                self._access["subject"].partition(".")[2],
                {**request, "grant": self._access["grant"]},
                idempotent=True,
                retry_seconds=self._retry_seconds,
            )
        except MesozooError as error:
            if not is_transient(error):
                raise
            problem = (
                f"the agent on {self._access['hostname']}, which has the files, does not answer"
            )
            raise MesozooError("NO_AGENT", f"{problem}; try again when it is back") from error
