"""Sends the masters what they lack of a local directory (docs/reference/streams.md#sources)."""

import asyncio
import gzip
import logging
from collections import deque
from collections.abc import Mapping
from typing import Any

from .._connection.requester import Requester, pack
from .._errors import MesozooError, refuse_argument
from .._types.limits import SOURCE_BATCH_OBJECTS
from .listing import IGNORE_FILE
from .objects import split_hashes
from .snapshot import FileChangedError, Snapshot

_SNAPSHOTS_MAX = 5
# A commit names only some of the missing objects, and a new leader may lack what we have sent.
_COMMITS_MAX = 50
# A batch ends with the object that passes this size. All batches in flight must cross a slow
# uplink before a request times out.
_BATCH_BYTES = 200 * 1024
_BATCHES_IN_FLIGHT = 4


async def upload_directory(requester: Requester, directory: str) -> str:
    """Returns the id. If a file changes meanwhile, it takes another snapshot."""
    changed = ""
    for _ in range(_SNAPSHOTS_MAX):
        try:
            snapshot = await asyncio.to_thread(Snapshot, directory)
            sent_bytes = await _upload(requester, snapshot)
        except FileChangedError as error:
            changed = error.args[0]
        except (OSError, ValueError) as cause:
            raise refuse_argument(f"source {directory}", str(cause)) from cause
        else:
            logging.getLogger("mesozoo").info("mesozoo: sent %d bytes of %s", sent_bytes, directory)
            return snapshot.id
    remedy = f"stop what writes it, or list it in {IGNORE_FILE}"
    raise refuse_argument(f"source {directory}", f"{changed} keeps changing: {remedy}")


async def _upload(requester: Requester, snapshot: Snapshot) -> int:
    sent_bytes = 0
    for _ in range(_COMMITS_MAX):
        reply = await _send(requester, "source.commit", {"id": snapshot.id})
        if "missing" not in reply:
            return sent_bytes
        missing = split_hashes(reply["missing"])
        sent: set[bytes] = set()
        # The reply to a directory names what is missing below it, so we descend level by level.
        while queue := deque(name for name in dict.fromkeys(missing) if name not in sent):
            sent.update(queue)
            missing = []
            senders = (_put(requester, snapshot, queue, missing) for _ in range(_BATCHES_IN_FLIGHT))
            try:
                sent_bytes += sum(await asyncio.gather(*senders))
            finally:
                queue.clear()
    raise MesozooError("UNAVAILABLE", "the masters keep losing the upload: try again later")


async def _put(
    requester: Requester, snapshot: Snapshot, queue: deque[bytes], missing: list[bytes]
) -> int:
    """Sends objects until the queue is empty, and adds the missing ones to which they refer."""
    sent_bytes = 0
    while batch := await asyncio.to_thread(_read_batch, snapshot, queue):
        reply = await _send(requester, "source.put", {"batch": batch, "compression": "gzip"})
        missing += split_hashes(reply["missing"])
        sent_bytes += len(batch)
    return sent_bytes


def _read_batch(snapshot: Snapshot, queue: deque[bytes]) -> bytes:
    batch = bytearray()
    for _ in range(SOURCE_BATCH_OBJECTS):
        try:
            name = queue.popleft()
        except IndexError:
            break
        data = snapshot.read(name)
        batch += len(data).to_bytes(4) + data
        if len(batch) >= _BATCH_BYTES:
            break
    # Not every build of Python has zstd.
    return gzip.compress(batch, compresslevel=1) if batch else b""


async def _send(
    requester: Requester, subject: str, request: Mapping[str, object]
) -> dict[str, Any]:
    try:
        return await requester._send(subject, pack(request), True, None, None)
    except BaseException as error:
        # An upload starts nothing, so even a lost reply leaves no doubt about a task.
        vars(error).update(definite=True)
        raise
