"""The messages between a pool and a worker, which both use this class. It does no I/O.

A link outlives its connection, which an agent's restart or a long outage ends. Each frame says how
many messages its sender has received. A connection begins with an empty frame from each side, and
the other then repeats the messages that are missing.

From the pool:

- `("blob", name)`: its body continues that blob.
- `("link", name, path)`: that blob is at this path of the worker's host.
- `("inbox", path, target)`: large results may go into the file that this link in /proc names.
- `("drop", names)`: no call will use these blobs again.
- `("initializer", state, wire)`: precedes the first batch.
- `("batch", ids, snapshot)`: its body has a state, a function and arguments for each id.
- `("recall", ids)`: return the calls that have not started, and stop any of these that has.
- `("stop",)`

From the worker:

- `("ready", seconds, is_local)`: the first message, with the time left to the task, or None.
- `("results", ids, seconds)`: its body has a record for each id. The id 0 is the initializer's.
- `("returned", ids)`: these calls have not started, or were stopped on request.
- `("slow",)`: the running call has outlasted its batch. Further batches are returned until it ends.
- `("late", id)`: this call was stopped at its time limit.
- `("ending", id)`: the task must end. Of the unanswered calls only this one, if any, has started.
"""

import marshal
import struct
from collections import deque

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

    Message = tuple[Any, ...]
    Body = bytes | bytearray | memoryview

SOCKET_NAME = "mesozoo-worker.socket"
INITIALIZER_ID = 0
# Precedes the two pickles of an outcome: whether the call has raised, and their sizes.
RECORD = struct.Struct("!?QQ")
# Stands for a pickle in the inbox: a zero, with which no pickle begins, its offset and its size.
STORED = struct.Struct("!xQQ")
# The number of messages received, and the sizes of the message and its body.
_FRAME = struct.Struct("!QQQ")
# After this many bytes, an empty frame lets the peer free them.
_CONFIRM_BYTES = 1024 * 1024


class Link:
    def __init__(self) -> None:
        # What the owner must write to the connection.
        self.output: deque[Body] = deque()
        self._unconfirmed: deque[tuple[bytes, Body]] = deque()
        self._confirmed_count = 0
        self._received_count = 0
        self._unconfirmed_input_bytes = 0
        self._input = bytearray()
        self._is_resumed = False

    def reset(self) -> None:
        """Begins a new connection."""
        self.output.clear()
        self._input.clear()
        self._is_resumed = False
        self._write(b"", b"")

    def send(self, message: Message, body: Body = b"") -> None:
        self._unconfirmed.append((marshal.dumps(message), body))
        if self._is_resumed:
            self._write(*self._unconfirmed[-1])

    def receive(self, data: bytes) -> Iterator[tuple[Message, bytearray]]:
        """Yields the messages that these bytes complete, with their bodies."""
        self._input += data
        while len(self._input) >= _FRAME.size:
            count, message_bytes, body_bytes = _FRAME.unpack_from(self._input)
            start = _FRAME.size + message_bytes
            if len(self._input) < (end := start + body_bytes):
                break
            message = self._input[_FRAME.size : start]
            # The body stays where it is, because what follows it is shorter.
            if body_bytes > len(self._input) - end:
                body, self._input = self._input, self._input[end:]
                del body[end:], body[:start]
            else:
                body = self._input[start:end]
                del self._input[:end]
            self._confirm(count)
            if message:
                self._received_count += 1
                self._unconfirmed_input_bytes += end
                yield marshal.loads(message), body
        if self._unconfirmed_input_bytes >= _CONFIRM_BYTES:
            self._write(b"", b"")

    def _confirm(self, count: int) -> None:
        while self._confirmed_count < count:
            self._unconfirmed.popleft()
            self._confirmed_count += 1
        if not self._is_resumed:
            self._is_resumed = True
            for frame in self._unconfirmed:
                self._write(*frame)

    def _write(self, message: bytes, body: Body) -> None:
        self._unconfirmed_input_bytes = 0
        self.output.append(_FRAME.pack(self._received_count, len(message), len(body)) + message)
        if body:
            self.output.append(body)


def split_records(records: Body) -> Iterator[tuple[bool, int, int, int]]:
    """Yields whether each complete record's call has raised, and the bounds of its two pickles."""
    end = 0
    while (start := end + RECORD.size) <= len(records):
        has_raised, outcome_bytes, notes_bytes = RECORD.unpack_from(records, end)
        if (end := start + outcome_bytes + notes_bytes) > len(records):
            return
        yield has_raised, start, start + outcome_bytes, end
