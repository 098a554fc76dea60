"""Sends requests, and repeats them while no master leads."""

import asyncio
import json
import logging
import re
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Any, cast

import msgpack
import nats.errors
from nats.aio.client import Client
from nats.aio.msg import Msg

from .._errors import MesozooError, is_transient
from .._values import Duration, to_json, to_seconds
from .connector import NOTICE_SECONDS, escape_token
from .local_login import get_owner

_REPLY_SECONDS = 6
_PAUSE_SECONDS = 0.2
_SERVER_CHECK_SECONDS = 2
_JOINED_HOST = re.compile(r"[^.]+\.task\.at\.([^.]+)\.[^.]+")

_log = logging.getLogger("mesozoo")


class Requester:
    """The attribute `name` is the subjects' prefix: `mz`, or for a user `mz.as.USER`."""

    def __init__(self, connection: Client, name: str = "mz", retry_seconds: float = 60) -> None:
        self.connection = connection
        self.owner = get_owner(connection.options)
        has_owner = self.owner == "local" or ".as." in name
        self.name = name if has_owner else f"{name}.as.{escape_token(self.owner)}"
        self.retry_seconds = retry_seconds
        # Set if the connection is this object's own, which `close` closes.
        self._restore: Callable[[Client], Awaitable[Client]] | None = None
        self._restore_lock = asyncio.Lock()
        self._next_server_check = 0.0
        self._is_outage_logged = False

    async def close(self) -> None:
        """Closes the connection. Tasks keep running."""
        self._restore = None
        await self.connection.close()

    async def request(
        self,
        subject: str,
        request: Mapping[str, object],
        *,
        idempotent: bool = False,
        headers: dict[str, str] | None = None,
        retry_seconds: Duration | None = None,
    ) -> dict[str, Any]:
        """Sends any request, such as "task.change". Set `idempotent` if it is safe to repeat.

        `retry_seconds` replaces the attribute for this request.
        """
        payload = json.dumps(to_json(request), separators=(",", ":")).encode()
        key = request.get("idempotencyKey")
        return await self._send(subject, payload, idempotent, headers, retry_seconds, key)

    async def _request_binary(
        self, subject: str, request: Mapping[str, object], retry_seconds: float
    ) -> dict[str, Any]:
        """Sends an idempotent request in MessagePack, so that the reply's `data` is bytes."""
        return await self._send(subject, pack(to_json(request)), True, None, retry_seconds)

    async def _send(
        self,
        subject: str,
        payload: bytes,
        idempotent: bool,
        headers: dict[str, str] | None,
        retry_seconds: Duration | None,
        key: object = None,
    ) -> dict[str, Any]:
        # The subjects of agents and coords name no user.
        is_common = subject.startswith(("task.at.", "session."))
        prefix = self.name.partition(".")[0] if is_common else self.name
        patience = to_seconds(self.retry_seconds if retry_seconds is None else retry_seconds)
        started = time.monotonic()
        unknown_attempts = 0
        try:
            while True:
                unknown_attempts += 1
                try:
                    return await self._request_once(f"{prefix}.{subject}", payload, headers)
                except MesozooError as error:
                    unknown_attempts -= error.definite
                    if not is_transient(error) or not (error.definite or idempotent):
                        raise
                    if error.code in ("UNAVAILABLE", "TIMEOUT"):
                        await self._leave_server_without_leader()
                    if (waited := time.monotonic() - started) >= patience:
                        raise
                    if waited >= NOTICE_SECONDS and not self._is_outage_logged:
                        self._is_outage_logged = True
                        _log.warning("mesozoo: %s; still trying", error.message)
                await asyncio.sleep(_PAUSE_SECONDS)
        except BaseException as error:
            # The error keeps its type, because asyncio must recognize a cancellation.
            if unknown_attempts > 0:
                vars(error).update(definite=False, idempotency_key=key)
                if key is not None:
                    error.add_note(f"The request may have been carried out, with the key {key}")
            raise

    async def _leave_server_without_leader(self) -> None:
        """Reconnects if the leader does not answer here, because this server may lack a route."""
        if len(self.connection.servers) < 2 or time.monotonic() < self._next_server_check:
            return
        if not self.connection.is_connected:
            return
        self._next_server_check = time.monotonic() + _SERVER_CHECK_SECONDS
        try:
            await self.connection.request("$SRV.PING.mesozoo-tasks", timeout=_SERVER_CHECK_SECONDS)
        except nats.errors.NoRespondersError, nats.errors.TimeoutError:
            await self.connection.force_reconnect()

    async def _request_once(
        self, subject: str, payload: bytes, headers: dict[str, str] | None
    ) -> dict[str, Any]:
        connection = await self._get_connection()
        # nats-py leaves the headers out of its check, and the server would close the connection.
        size = len(payload) + _measure_headers(headers)
        if size > connection.max_payload:
            problem = f"the request has {size} bytes, but NATS takes {connection.max_payload}"
            raise MesozooError("PAYLOAD_TOO_LARGE", f"{problem}: send fewer files or variables")
        try:
            message = await _exchange(connection, subject, payload, headers or None)
        except nats.errors.NoRespondersError:
            raise MesozooError("UNAVAILABLE", f"nothing answers on {subject}") from None
        except nats.errors.TimeoutError:
            raise MesozooError("TIMEOUT", f"no reply on {subject}", False) from None
        except nats.errors.ConnectionClosedError, nats.errors.OutboundBufferLimitError:
            raise MesozooError("UNAVAILABLE", f"no connection to NATS for {subject}") from None
        self._is_outage_logged = False
        # A MessagePack map begins with a byte that is no ASCII.
        is_json = message.data[:1] < b"\x80"
        reply: dict[str, Any] = (json.loads if is_json else msgpack.unpackb)(message.data)
        if "stream" in reply and "seq" in reply:
            problem = f"the JetStream stream {reply['stream']} has answered on {subject}"
            raise MesozooError("INTERNAL", f"{problem}: remove that subject from it", False)
        if error := reply.get("error"):
            raise MesozooError(error["code"], error["message"], error["definite"])
        return reply

    async def _get_connection(self) -> Client:
        async with self._restore_lock:
            if not self.connection.is_connected and self._restore:
                self.connection = await self._restore(self.connection)
                # `close` was called meanwhile, and has closed only the earlier connection.
                if self._restore is None:
                    await self.connection.close()
        if self.connection.is_closed:
            raise MesozooError("BAD_REQUEST", "the client has been closed: connect again")
        # nats-py would buffer the request, and send it however long after its call has failed.
        if not self.connection.is_connected:
            raise MesozooError("UNAVAILABLE", "there is no connection to the cluster")
        return self.connection


def pack(message: Mapping[str, object]) -> bytes:
    return cast(bytes, msgpack.packb(message))


def create_inbox(connection: Client, subject: str) -> str:
    """The agent of a joined host may reply only on a subject that names its host."""
    joined = _JOINED_HOST.fullmatch(subject)
    return f"{connection.new_inbox()}.at.{joined[1]}.reply" if joined else connection.new_inbox()


async def _exchange(
    connection: Client, subject: str, payload: bytes, headers: dict[str, str] | None
) -> Msg:
    if not _JOINED_HOST.fullmatch(subject):
        return await connection.request(subject, payload, timeout=_REPLY_SECONDS, headers=headers)
    inbox = create_inbox(connection, subject)
    subscription = await connection.subscribe(inbox)
    try:
        await connection.publish(subject, payload, reply=inbox, headers=headers)
        message = await subscription.next_msg(_REPLY_SECONDS)
    finally:
        with suppress(nats.errors.Error):
            await subscription.unsubscribe()
    if (message.headers or {}).get("Status") == "503":
        raise nats.errors.NoRespondersError
    return message


def _measure_headers(headers: Mapping[str, str] | None) -> int:
    if not headers:
        return 0
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return len(f"NATS/1.0\r\n{lines}\r\n".encode())
