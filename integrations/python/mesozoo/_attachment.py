"""A byte stream between this process and a running task, through its agent and not the master.

This is the client's side of docs/reference/streams.md, for one channel at a time. Messages
may be lost, so bytes are numbered, acknowledged, and repeated from the first that is missing.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any, Self

import msgpack
import nats.errors
from nats.aio.msg import Msg

from ._connection.requester import Requester, create_inbox, pack
from ._errors import MesozooError, is_transient

_TICK_SECONDS = 0.5
_TICKS_PER_HEARTBEAT = 2
_RETRANSMIT_TICKS = 4
_SUSPICIOUS_TICKS = 6
# Silence is counted in ticks, so that a stall of this process does not look like the agent's.
_TIMEOUT_TICKS = 20
_MESSAGE_BYTES = 256 * 1024
_ENVELOPE_BYTES = 128
# With this much in flight, the agent holds further bytes back until they fill a message.
_UNACKNOWLEDGED_BYTES_MAX = 32 * 1024
_INPUT_CHANNEL = 0


def create_pauses() -> Iterator[float]:
    """The seconds between attempts to reach a task, which usually starts within a moment."""
    seconds = 0.01
    while True:
        yield seconds
        seconds = min(0.5, seconds * 1.2)


class Channel:
    def __init__(self, number: int, wake: Callable[[], None], on_data: Callable[[bytes], None]):
        self.number = number
        self.is_closed = False
        # Whether the agent has acknowledged the channel.
        self.is_open = False
        self._wake = wake
        self._on_data = on_data
        self._changed = asyncio.Event()
        self._closed = asyncio.Event()
        self._unsent: deque[memoryview] = deque()
        # The offsets and bytes of the messages that are not acknowledged, and those to repeat.
        self._in_flight: deque[tuple[int, bytes | memoryview]] = deque()
        self._repeats: deque[tuple[int, bytes | memoryview]] = deque()
        self._written = self._sent = self._acknowledged = self._sendable = 0
        self._ticks_without_progress = 0
        self._received = self._reported = 0
        self._is_ack_due = False
        # The largest window of the agent, which is also the largest that it accepts from us.
        self._window = 0

    def write(self, buffers: Iterable[bytes | bytearray | memoryview]) -> None:
        """Keeps the buffers, without copying them, until they are sent."""
        for buffer in buffers:
            self._unsent.append(memoryview(buffer))
            self._written += len(buffer)
        self._wake()

    async def wait_for_room(self) -> int | None:
        """Returns the offset of the next byte to write, or None if the channel is closed."""
        await self._wait(lambda: self.is_open and self._written <= self._sendable)
        return None if self.is_closed else self._written

    async def drain(self) -> None:
        await self._wait(lambda: self._acknowledged == self._written)

    async def wait_closed(self) -> None:
        await self._closed.wait()

    def close(self) -> None:
        self.is_closed = True
        self._closed.set()
        self._changed.set()

    async def _wait(self, is_met: Callable[[], bool]) -> None:
        while not self.is_closed and not is_met():
            self._changed.clear()
            await self._changed.wait()

    def receive(self, message: dict[str, Any]) -> None:
        # The agent sends numbers beyond 32 bits as floats.
        if message["type"] == "ack":
            self._on_ack(int(message["upTo"]), int(message["window"]))
        elif message["type"] == "gone":
            self.close()
        # Bytes after a gap are dropped; the agent repeats them.
        elif (known := self._received - int(message["offset"])) >= 0:
            data = message["data"][known:]
            self._received += len(data)
            # Small messages are acknowledged at the next tick, which halves a round trip's cost.
            if known > 0 or self._received - self._reported >= _UNACKNOWLEDGED_BYTES_MAX:
                self._is_ack_due = True
                self._wake()
            if data:
                self._on_data(data)
            if message["end"]:
                self.close()

    def tick(self) -> None:
        self._is_ack_due = self.is_open
        self._ticks_without_progress = self._ticks_without_progress + 1 if self._in_flight else 0
        if self._ticks_without_progress >= _RETRANSMIT_TICKS:
            self._ticks_without_progress = 0
            self._repeats = deque(self._in_flight)

    def take_message(self, bytes_max: int) -> dict[str, Any] | None:
        """Returns the next message to send, if there is one."""
        if self._is_ack_due:
            self._is_ack_due, self._reported = False, self._received
            return {"type": "ack", "upTo": self._received, "window": self._window}
        if self._repeats:
            offset, data = self._repeats.popleft()
        elif self._unsent and (room := min(bytes_max, self._sendable - self._sent)) > 0:
            offset, data = self._sent, self._take_unsent(room)
            self._sent += len(data)
            self._in_flight.append((offset, data))
        else:
            return None
        return {"type": "data", "offset": offset, "data": data, "end": False}

    def _take_unsent(self, room: int) -> bytes | memoryview:
        views: list[memoryview] = []
        while self._unsent and room > 0:
            if len(view := self._unsent.popleft()) > room:
                self._unsent.appendleft(view[room:])
            views.append(view[:room])
            room -= len(view)
        return views[0] if len(views) == 1 else b"".join(views)

    def _on_ack(self, up_to: int, window: int) -> None:
        if not self.is_open:
            self.is_open = self._is_ack_due = True
            self._sent = up_to
            self._written += up_to
        if up_to < self._acknowledged:
            return
        if up_to > self._acknowledged:
            self._ticks_without_progress = 0
        self._acknowledged, self._sendable = up_to, up_to + window
        self._window = max(self._window, window)
        while self._in_flight and self._in_flight[0][0] + len(self._in_flight[0][1]) <= up_to:
            self._in_flight.popleft()
        if self._unsent or self._is_ack_due:
            self._wake()
        self._changed.set()


class Attachment:
    """Use it in `async with`. Its channel closes when the agent is silent for ten seconds."""

    def __init__(self, requester: Requester, reply: dict[str, Any]) -> None:
        self.attempt_id: str = reply["attemptId"]
        self.is_lost = False
        self._connection = requester.connection
        self._subject = reply["subject"]
        self._inbox = create_inbox(self._connection, self._subject)
        self._channel: Channel | None = None
        self._channel_count = 0
        self._socket: str | None = None
        self._outbox: deque[dict[str, Any]] = deque()
        self._has_output = asyncio.Event()
        self._silent_ticks = 0

    @classmethod
    async def open(cls, requester: Requester, task_id: str) -> Self | None:
        """Returns None unless the task runs and its agent answers."""
        try:
            reply = await requester.request(
                "task.attach", {"taskId": task_id}, idempotent=True, retry_seconds=0
            )
        except MesozooError as error:
            if is_transient(error) or error.code in ("NO_OUTPUT", "NO_AGENT", "TASK_ENDED"):
                return None
            raise
        return cls(requester, reply)

    async def __aenter__(self) -> Self:
        self._subscription = None
        try:
            self._subscription = await self._connection.subscribe(self._inbox, cb=self._receive)
        except nats.errors.Error:
            self.is_lost = True
        self._tasks = [asyncio.create_task(self._tick()), asyncio.create_task(self._send())]
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in self._tasks:
            task.cancel()
        await self._publish({"type": "leave"})
        if self._subscription:
            with suppress(nats.errors.Error):
                await self._subscription.unsubscribe()

    @property
    def is_silent(self) -> bool:
        return self._silent_ticks >= _SUSPICIOUS_TICKS

    def open_input(self) -> Channel:
        """Continues the task's stdin where it is. Must be the attachment's only channel."""
        return self._open(_INPUT_CHANNEL, lambda _: None)

    def connect(self, socket: str, on_data: Callable[[bytes], None]) -> Channel:
        """Connects to a Unix socket in the sandbox. The channel closes if nothing listens."""
        if self._channel:
            self._outbox.append({"type": "gone", "channel": self._channel.number})
        self._socket = socket
        self._channel_count += 1
        return self._open(self._channel_count, on_data)

    def _open(self, number: int, on_data: Callable[[bytes], None]) -> Channel:
        self._channel = Channel(number, self._has_output.set, on_data)
        if self.is_lost:
            self._channel.close()
        self._send_heartbeat(self._channel)
        return self._channel

    def _send_heartbeat(self, channel: Channel) -> None:
        is_input = self._socket is None
        heartbeat = {"inbox": self._inbox, "input": is_input, "interrupts": 0, "replaysInput": True}
        self._outbox.append({"type": "clientHeartbeat", **heartbeat})
        if not is_input and not channel.is_open:
            connect = {"type": "connect", "channel": channel.number, "socket": self._socket}
            self._outbox.append(connect)
        self._has_output.set()

    async def _tick(self) -> None:
        while self._silent_ticks < _TIMEOUT_TICKS:
            for _ in range(_TICKS_PER_HEARTBEAT):
                await asyncio.sleep(_TICK_SECONDS)
                self._silent_ticks += 1
                if self._channel:
                    self._channel.tick()
                    self._has_output.set()
            if self._channel:
                self._send_heartbeat(self._channel)
        self._lose()

    async def _send(self) -> None:
        while await self._has_output.wait():
            self._has_output.clear()
            bytes_max = min(_MESSAGE_BYTES, self._connection.max_payload - _ENVELOPE_BYTES)
            while True:
                channel = self._channel
                if self._outbox:
                    await self._publish(self._outbox.popleft())
                elif channel and (message := channel.take_message(bytes_max)):
                    await self._publish({**message, "channel": channel.number})
                else:
                    break

    async def _publish(self, message: dict[str, Any]) -> None:
        # nats-py would buffer the message during an outage. We repeat it afterwards anyway.
        if self._connection.is_connected:
            with suppress(nats.errors.Error):
                await self._connection.publish(self._subject, pack(message))

    async def _receive(self, delivery: Msg) -> None:
        message = msgpack.unpackb(delivery.data)
        self._silent_ticks = 0
        if (channel := self._channel) is None or channel.is_closed:
            return
        if message.get("channel") == channel.number:
            channel.receive(message)
        elif message["type"] == "revoked" or (
            message["type"] == "agentHeartbeat"
            and self._socket is None
            and message["input"] != "open"
        ):
            self._lose()

    def _lose(self) -> None:
        self.is_lost = True
        if self._channel:
            self._channel.close()
