"""The session on which a pool's workers depend, so that they end when this process is killed."""

import asyncio
import os
import pickle
import subprocess
import sys
from contextlib import suppress
from typing import Any

from .._cluster import Cluster
from .._connection.connector import Connector
from .._errors import MesozooError
from . import keeper

# A short outage of the network must not cost the workers.
TIMEOUT_SECONDS = 20
_HEARTBEAT_SECONDS = 1


class Lease:
    def __init__(self, cluster: Cluster, connector: Connector) -> None:
        self._connector = connector
        self._cluster = cluster
        self._lock = asyncio.Lock()
        self._session: dict[str, Any] | None = None
        self._pings: asyncio.Task[None] | None = None

    async def get_session_id(self) -> str:
        """Opens a session unless there is one."""
        async with self._lock:
            if self._session is None:
                request = {"timeoutMs": TIMEOUT_SECONDS * 1000}
                reply = await self._cluster._poll("session.open", request)
                self._session = {name: reply[name] for name in ("sessionId", "password")}
                self._pings = asyncio.create_task(self._renew(self._session))
            return str(self._session["sessionId"])

    def forget(self, session_id: str) -> None:
        """The session has expired."""
        if self._session and self._session["sessionId"] == session_id:
            self._session = None

    async def close(self) -> None:
        """Ends the tasks that are left. If the cluster does not answer, the session expires."""
        session, self._session = self._session, None
        if pings := self._pings:
            pings.cancel()
            await asyncio.wait([pings])
        if session:
            with suppress(MesozooError, TimeoutError):
                async with asyncio.timeout(keeper.PING_SECONDS):
                    await self._cluster.request("session.close", session, retry_seconds=0)

    async def _renew(self, session: dict[str, Any]) -> None:
        heartbeats = asyncio.create_task(_run_keeper(self._connector, session))
        try:
            await self._ping(session)
        finally:
            heartbeats.cancel()
            await asyncio.wait([heartbeats])

    async def _ping(self, session: dict[str, Any]) -> None:
        while self._session is session:
            await asyncio.sleep(keeper.PING_SECONDS)
            try:
                async with asyncio.timeout(keeper.PING_SECONDS):
                    await self._cluster.request("session.ping", session, idempotent=True)
            except TimeoutError:
                pass
            except MesozooError as error:
                if error.code == "SESSION_EXPIRED":
                    self.forget(session["sessionId"])


async def _run_keeper(connector: Connector, session: dict[str, Any]) -> None:
    """Without it, as on a host that refuses a further process, the lease needs this thread."""
    # The executable of a frozen program would start that program again.
    if getattr(sys, "frozen", False):
        return
    with suppress(OSError, TypeError, pickle.PicklingError):
        login = pickle.dumps((*connector.describe(), session))
        # This package may have been found by a hook, which the keeper lacks.
        path = [*sys.path, os.path.abspath(f"{keeper.__file__}/../../..")]
        # In a session of its own, it gets neither Ctrl-Z nor Ctrl-C.
        process = subprocess.Popen(
            [sys.executable, "-PS", keeper.__file__, str(os.getpid())],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        with process:
            assert process.stdin
            try:
                process.stdin.write(f"{pickle.dumps((path, login)).hex()}\n".encode())
                process.stdin.flush()
                os.set_blocking(process.stdin.fileno(), False)
                while True:
                    await asyncio.sleep(_HEARTBEAT_SECONDS)
                    os.write(process.stdin.fileno(), b".")
            finally:
                process.kill()
