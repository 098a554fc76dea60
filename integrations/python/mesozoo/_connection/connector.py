"""Opens a NATS connection, and keeps it usable.

By default nats-py repeats a first connection for two minutes, even after a rejected password, and
gives up for good after an outage of that length. We want the opposite: a wrong address or login
fails within seconds, and a connection that has once succeeded is retried for ever.
"""

import asyncio
import logging
import re
import ssl
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

import nats.errors
from nats.aio.client import Client

from .._errors import MesozooError, refuse_argument
from .address import Address, Tls, read_key_file
from .local_login import LocalLogin, get_owner

_CREDENTIALS = ("user", "password", "token", "user_credentials", "nkeys_seed", "nkeys_seed_str")
# A server rejects logins while it reloads, and learns a new password shortly after it was issued.
_RELOAD_SECONDS = 1.5
# A login that a joined host has just obtained must reach the servers of other hosts.
_ISSUED_LOGIN_SECONDS = 10
_PAUSE_SECONDS = 0.25
# asyncio would wait 30 s for a stalled server to end TLS.
_CLOSE_SECONDS = 1
# A single rejection may come from a reload.
_REJECTIONS_MAX = 2
# An outage that lasts longer than a failover is logged.
NOTICE_SECONDS = 15

_log = logging.getLogger("mesozoo")
# nats-py switches an open stream to TLS. Whenever the server closes it, asyncio then warns about
# its own class, which the user can neither understand nor change.
logging.getLogger("asyncio").addFilter(
    lambda record: record.msg != "returning true from eof_received() has no effect when using ssl"
)


class _Connection(Client):
    """Reads the TLS files for every attempt, to follow a rotation, and knows its size limit."""

    tls = Tls()

    @property
    def ssl_context(self) -> ssl.SSLContext:
        return self.options.get("tls") or self.tls.create_context()

    def _read_creds_user_jwt(self, creds: Any) -> bytearray:
        if not isinstance(creds, str):
            return bytearray(super()._read_creds_user_jwt(creds))
        return bytearray(read_key_file(creds, "JWT"), "utf-8")

    def _read_creds_user_nkey(self, creds: Any) -> bytearray:
        if not isinstance(creds, str):
            return super()._read_creds_user_nkey(creds)
        return bytearray(read_key_file(creds, "seed"), "utf-8")

    async def _process_info(self, info: dict[str, Any], initial_connection: bool = False) -> None:
        # An account's lower limit arrives after the login, and nats-py ignores it.
        self._max_payload = info.get("max_payload", self._max_payload)
        await super()._process_info(info, initial_connection)


class Connector:
    """`options` go to nats.connect, and take precedence over the address."""

    def __init__(self, address: Address, options: Mapping[str, Any]) -> None:
        written = {name: options[name] for name in _CREDENTIALS if options.get(name) is not None}
        if ("user" in written) != ("password" in written):
            raise refuse_argument("the login", "user and password must be set together")
        self._address = replace(address, credentials=written or address.credentials)
        self._options = {name: options[name] for name in options if name not in _CREDENTIALS}
        self._local = LocalLogin.find(self._address)
        self._owner: str | None = None
        # Since the last successful connection.
        self._rejections = 0

    def describe(self) -> tuple[Address, dict[str, Any]]:
        """Returns the arguments of a connector in another process, which lacks our callbacks."""
        options = self._options.items()
        return self._address, {name: one for name, one in options if not name.endswith("_cb")}

    async def open(self, retry_seconds: float) -> Client:
        """Raises UNAVAILABLE, AUTH_FAILED or BAD_ARGUMENT.

        If the host's supervisor runs and does not refuse us, the cluster is probably busy or
        failing over. nats-py gives a server only two seconds, so we begin further attempts for
        `retry_seconds`, as we do with a request.
        """
        started = time.monotonic()
        is_logged = False
        while True:
            try:
                return await self._log_in()
            except MesozooError as error:
                waited = time.monotonic() - started
                is_expected = self._local and self._local.expects_cluster
                if not is_expected or error.code == "BAD_ARGUMENT" or waited >= retry_seconds:
                    raise
                if waited >= NOTICE_SECONDS and not is_logged:
                    is_logged = True
                    _log.warning("mesozoo: still trying to connect: %s", error.message)
            await asyncio.sleep(_PAUSE_SECONDS)

    async def _log_in(self) -> Client:
        issued = await self._local.wait() if self._local else None
        until = time.monotonic() + (_ISSUED_LOGIN_SECONDS if issued else _RELOAD_SECONDS)
        while True:
            try:
                return await self._open_once(issued or self._address)
            except MesozooError as error:
                if error.code != "AUTH_FAILED" or time.monotonic() >= until:
                    raise
            await asyncio.sleep(_PAUSE_SECONDS)
            if self._local:
                issued = await self._local.renew() or issued

    async def restore(self, connection: Client) -> Client:
        """Called while the connection is down. Returns it, or another in its place."""
        # A server closes the connection when its password is rotated.
        if connection.is_closed:
            return await self._log_in()
        # Without an answer, nats-py keeps reconnecting with the present login.
        if self._local:
            if issued := await self._local.renew():
                self._require_same_owner(issued)
                connection.options.update(issued.credentials)
        elif self._rejections >= _REJECTIONS_MAX:
            raise _describe_rejection(self._address)
        return connection

    def _require_same_owner(self, address: Address) -> None:
        """The inbox and the subjects belong to the first user."""
        if self._owner not in (None, owner := get_owner(address.credentials)):
            problem = f"this account is now the user {owner}, and no longer {self._owner}"
            raise MesozooError("AUTH_FAILED", f"{problem}: connect again")

    async def _open_once(self, address: Address) -> Client:
        self._require_same_owner(address)
        connection = _Connection()
        connection.tls = address.tls
        urls = address.url.split(",")
        failures: list[Exception] | None = []

        async def on_error(error: Exception) -> None:
            is_rejection = bool(
                re.search("authorization violation|authentication", str(error), re.I)
            )
            if failures is None:
                self._rejections += is_rejection
                _log.debug("NATS: %r", error)
                await self._call_back("error_cb", error)
                return
            # An exception of this callback is the only way out of nats-py's loop.
            failures.append(error)
            if is_rejection:
                raise _describe_rejection(address)
            if len(failures) >= len(urls):
                raise _describe_silence(address, error)

        async def on_reconnected() -> None:
            self._rejections = 0
            await self._call_back("reconnected_cb")

        async def leave_lame_duck() -> None:
            # The only server would not take the connection back.
            if len(connection.servers) > 1:
                await connection.force_reconnect()

        options: dict[str, Any] = {
            "max_reconnect_attempts": -1,
            "lame_duck_mode_cb": leave_lame_duck,
            **_to_options(address),
            **self._options,
            "error_cb": on_error,
            "reconnected_cb": on_reconnected,
        }
        if address.tls.is_required:
            urls = [url.replace("nats://", "tls://") for url in urls]
        try:
            await connection.connect(urls, **options)
            # From here on, nats-py's own tasks call `on_error`, which must not raise in them.
            failures = None
            # After this round trip, we know the account's limit.
            await connection.flush()
        except BaseException as error:
            failures = None
            with suppress(Exception):
                await asyncio.wait_for(connection.close(), _CLOSE_SECONDS)
            if isinstance(error, ImportError):
                raise refuse_argument("the login", 'run: pip install "nats-py[nkeys]"') from error
            # The server has stalled, or closed the connection, right after the login.
            if isinstance(error, nats.errors.FlushTimeoutError | nats.errors.ConnectionClosedError):
                raise _describe_silence(address, error) from None
            # The failure that we have described is of no further use to the reader.
            error.__suppress_context__ = isinstance(error, MesozooError)
            raise
        self._owner = get_owner(address.credentials)
        self._rejections = 0
        return connection

    async def _call_back(self, name: str, *arguments: object) -> None:
        if callback := self._options.get(name):
            await callback(*arguments)


def escape_token(owner: str) -> str:
    """Returns a user's name as one token of a subject."""
    return re.sub(r"[^A-Za-z0-9_-]", lambda sign: f"~{ord(sign[0]):x}", owner)


def _to_options(address: Address) -> dict[str, Any]:
    options = {**address.credentials, "tls_handshake_first": address.tls.handshake_first}
    if (owner := get_owner(address.credentials)) != "local":
        suffix = "~host" if re.match(r"host_\w+~", options["user"]) else ""
        options["inbox_prefix"] = f"_MZ_INBOX.user.{escape_token(owner)}{suffix}"
    return options


def _describe_rejection(address: Address) -> MesozooError:
    if user := address.credentials.get("user"):
        problem = (
            f"the user {user}: the user was removed or the password has changed; an operator can"
            ' show the whole login with "mesozoo user login USER"'
        )
    elif address.credentials or address.tls.cert:
        problem = "the credentials"
    else:
        problem = (
            'a connection without credentials: run "mesozoo whoami --env" on the cluster\'s first'
            " host to print yours"
        )
    return MesozooError("AUTH_FAILED", f"{address.url} rejected {problem}")


def _describe_silence(address: Address, cause: Exception) -> MesozooError:
    if isinstance(cause, ssl.SSLCertVerificationError):
        problem = (
            f" with a trusted certificate ({cause.verify_message}): set MESOZOO_CA; an operator can"
            ' print the current login with "mesozoo user login USER"'
        )
    else:
        detail = (
            "" if isinstance(cause, ConnectionRefusedError) else f" ({str(cause) or 'timeout'})"
        )
        problem = (
            f'{detail}: if it is stopped, its operator can start it with "mesozoo up"; to reach'
            " another, give its address or context"
        )
    return MesozooError("UNAVAILABLE", f"No cluster answers at {address.url}{problem}.")
