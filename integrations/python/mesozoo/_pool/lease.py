"""The session on which a pool's workers depend, so that they end when this process is killed."""

import asyncio
from contextlib import suppress
from typing import Any

from .._cluster import Cluster
from .._errors import MesozooError

# A pause of this process, such as a long call that holds the GIL, must not cost the workers.
TIMEOUT_SECONDS = 20
_PING_SECONDS = 2


class Lease:
    def __init__(self, cluster: Cluster) -> None:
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
                self._pings = asyncio.create_task(self._ping(self._session))
            return str(self._session["sessionId"])

    def forget(self, session_id: str) -> None:
        """The session has expired."""
        if self._session and self._session["sessionId"] == session_id:
            self._session = None

    async def close(self) -> None:
        """Ends the tasks that are left. If the cluster does not answer, the session expires."""
        session, self._session = self._session, None
        if self._pings:
            self._pings.cancel()
        if session:
            with suppress(MesozooError, TimeoutError):
                async with asyncio.timeout(_PING_SECONDS):
                    await self._cluster.request("session.close", session, retry_seconds=0)

    async def _ping(self, session: dict[str, Any]) -> None:
        while self._session is session:
            await asyncio.sleep(_PING_SECONDS)
            try:
                async with asyncio.timeout(_PING_SECONDS):
                    await self._cluster.request("session.ping", session, idempotent=True)
            except TimeoutError:
                pass
            except MesozooError as error:
                if error.code == "SESSION_EXPIRED":
                    self.forget(session["sessionId"])
