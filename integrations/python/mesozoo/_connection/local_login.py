"""Gets the login of this Unix account from the host's supervisor.

This is the client of runtime/auth/local-auth.ts, with the waits of runtime/auth/login-wait.ts. An
agent-only host runs no NATS server; its *membership* names the servers of its cluster.
"""

import asyncio
import json
import os
import re
import socket
import sys
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, Literal

from .._errors import MesozooError, is_transient
from .address import Address, Tls
from .contexts import SYSTEM_DATA, read_own_file

# How long a login waits for a supervisor that runs, and for one that systemd may restart.
_LOGIN_SECONDS = 300
_RESTART_SECONDS = 10
_PROOF_SECONDS = 15
_POLL_SECONDS = 0.25
_DEFAULT_PORT = 4222
_NO_ANSWER = (ConnectionError, TimeoutError, BlockingIOError, json.JSONDecodeError)


def get_owner(credentials: Mapping[str, Any]) -> str:
    """Cluster users have passwords of this form; any other login acts as the user `local`."""
    is_user = re.fullmatch(r"u_[0-9a-f]{40}", credentials.get("password") or "")
    return str(credentials["user"]).rpartition("~")[2] if is_user else "local"


class LocalLogin:
    """The login socket of one cluster on this host. `port` names it."""

    def __init__(self, address: Address, port: int, membership: Mapping[str, Any]) -> None:
        self._address = address
        self._port = port
        self._membership = membership
        in_task = "local" if "MESOZOO_TASK_ID" in os.environ else None
        self._owner = os.environ.get("MESOZOO_OWNER") or in_task
        # Whether the latest attempt has reached a supervisor, which has issued a login or may yet.
        self.expects_cluster = False

    @classmethod
    def find(cls, address: Address) -> LocalLogin | None:
        """Returns None if the address has a login of its own, or means another host."""
        if sys.platform != "linux" or address.credentials or address.tls.cert:
            return None
        if here := re.fullmatch(r"(?:nats://)?(?:127\.0\.0\.1|localhost)(?::(\d+))?", address.url):
            port = int(here[1] or _DEFAULT_PORT)
            in_task = _read_membership(Path(os.environ.get("MESOZOO_MEMBERSHIP_FILE", "")))
            found = in_task or _read_membership(SYSTEM_DATA / "tls/membership.json")
            # After --port-offset, the default port may be that of another cluster.
            if found and (found["natsPort"] == port or (port == _DEFAULT_PORT and _is_free(port))):
                return cls(address, found["natsPort"], found)
            return cls(address, port, {})
        # `mesozoo join` has saved this address in a context.
        found = _read_membership(Path(address.tls.ca or "").parent / "membership.json")
        is_joined = address.tls.ca and found.get("url") == address.url
        return cls(address, found["natsPort"], found) if is_joined else None

    async def wait(self) -> Address | None:
        """Waits for a supervisor that restarts. Returns None to connect without a login."""
        started = supervisor_seen = time.monotonic()
        uid: int | None = None
        # A person can try again, but a task would fail, so it waits longer for an outage to end.
        outage_seconds = _LOGIN_SECONDS if self._owner else _RESTART_SECONDS
        while True:
            try:
                return await asyncio.to_thread(self._prove_account)
            except (MesozooError, *_NO_ANSWER) as error:
                is_over = time.monotonic() - started > outage_seconds
                if isinstance(error, MesozooError) and (is_over or not is_transient(error)):
                    raise
                if self._membership and is_over:
                    problem = (
                        f"{self._membership['description']}, but its supervisor does not answer"
                    )
                    raise MesozooError("UNAVAILABLE", f"{problem}: start mesozoo there") from None
                if self._membership or isinstance(error, MesozooError):
                    await asyncio.sleep(_POLL_SECONDS)
                    continue
                has_socket = not isinstance(error, ConnectionRefusedError)
            # A new supervisor opens its socket and then stops the old NATS, perhaps just now.
            had_server = uid is not None
            uid, supervisor = await asyncio.to_thread(_find_managed_server, self._port)
            if uid is None and not has_socket and not had_server:
                return None
            # An anonymous connection acts as `local`, so it must not replace another user's login.
            is_local = uid == os.getuid() and self._owner in (None, "local")
            # A slow supervisor may be the next release, which may end anonymous access.
            is_away = supervisor is None or (supervisor == "suspended" and has_socket)
            if is_local and is_away and await asyncio.to_thread(_admits_anonymous, self._port):
                return None
            now = time.monotonic()
            state = 'has exited and left NATS running: start it again with "mesozoo up"'
            if has_socket or supervisor:
                supervisor_seen = now
                state = "does not answer: see its output, or resume it if it is suspended"
            if now - started > _LOGIN_SECONDS or now - supervisor_seen > _RESTART_SECONDS:
                problem = f"the supervisor of the cluster on port {self._port} {state}"
                raise MesozooError("AUTH_FAILED", f"cannot log in, because {problem}")
            await asyncio.sleep(_POLL_SECONDS)

    async def renew(self) -> Address | None:
        """Makes one attempt. Returns None if the supervisor does not answer."""
        with suppress(*_NO_ANSWER):
            return await asyncio.to_thread(self._prove_account)
        return None

    def _prove_account(self) -> Address | None:
        """Creates the directory that the supervisor names; its owner is the proof."""
        self.expects_cluster = False
        try:
            with socket.socket(socket.AF_UNIX) as server, server.makefile() as lines:
                server.settimeout(_PROOF_SECONDS)
                server.connect(f"\0mesozoo-login-{self._port}")
                self.expects_cluster = True
                server.sendall(json.dumps({"owner": self._owner}).encode() + b"\n")
                proof = Path(json.loads(lines.readline())["directory"], f"for-port-{self._port}")
                account = None
                # The directory is missing in a sandbox, but also if the server has dropped us.
                with suppress(FileNotFoundError):
                    proof.mkdir(0o1700)
                    account = proof.owner()
                server.sendall(b"{}\n")
                reply = json.loads(lines.readline())
        except _NO_ANSWER:
            raise
        except OSError, ValueError, KeyError:
            self.expects_cluster = False
            return None
        self.expects_cluster = False
        if account is None:
            return None
        if error := reply.get("error"):
            refusal = MesozooError(error["code"], error["message"], error["definite"])
            self.expects_cluster = is_transient(refusal)
            raise refusal
        issued = self._check_login(reply["login"], account) if reply.get("login") else None
        self.expects_cluster = issued is not None
        return issued

    def _check_login(self, login: Mapping[str, Any], account: str) -> Address | None:
        """Any account could run a fake login server, and hand out its own login or servers."""
        names_account = f"A{account.encode().hex()}~" in login["user"]
        if get_owner(login) not in (self._owner, "local", account) and not names_account:
            return None
        credentials = {"user": login["user"], "password": login["password"]}
        address = replace(self._address, credentials=credentials)
        offered = login.get("membership")
        if not offered and not self._membership:
            # Not `localhost`: on ::1, any account could be listening on the same port.
            return replace(address, url=f"nats://127.0.0.1:{self._port}")
        # The host's own file decides which servers are meant. Without it, we believe the socket
        # only if its owner could as well have listened on the NATS port.
        if not offered or not (self._membership or _is_free(self._port)):
            problem = f"a joined host and another program both claim port {self._port}"
            raise MesozooError("AUTH_FAILED", f"{problem}: stop that program")
        membership = self._membership or offered
        # The file follows a rotation, but may be in a private directory.
        if os.access(membership["ca"], os.R_OK):
            tls = Tls(ca=membership["ca"], is_required=True)
        else:
            tls = Tls(ca_data=membership["caPem"], is_required=True)
        return replace(address, url=membership["url"], tls=tls)


def _read_membership(path: Path) -> dict[str, Any]:
    found = read_own_file(path, other_owners=[0])
    return found if {"natsPort", "url", "ca", "caPem", "description"} <= found.keys() else {}


def _is_free(port: int) -> bool:
    with suppress(OSError), socket.create_connection(("127.0.0.1", port), _PROOF_SECONDS):
        return False
    return True


def _find_managed_server(port: int) -> tuple[int | None, Literal["running", "suspended"] | None]:
    """Returns the uid of the nats-server that a supervisor has started, and the latter's state."""
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # The process has exited, or is hidden from this account.
            if (
                (process / "comm").read_bytes() == b"nats-server\n"
                and (process / "cmdline").read_bytes().endswith(b"/nats/nats.conf\0-p\0%d\0" % port)
                and (process / "net/unix").samefile("/proc/self/net/unix")
            ):
                parent = Path("/proc", (process / "stat").read_text().split()[3])
                uid = process.stat().st_uid
                with suppress(OSError):
                    command = (parent / "cmdline").read_bytes()
                    # In the middle of its execve, a process has no arguments.
                    if not command or (b"/run-cli.cjs\0" in command and b"\0up\0" in command):
                        is_suspended = b") T " in (parent / "stat").read_bytes()
                        return uid, "suspended" if is_suspended else "running"
                return uid, None
    return None, None


def _admits_anonymous(port: int) -> bool:
    with suppress(OSError), socket.create_connection(("127.0.0.1", port), _PROOF_SECONDS) as server:
        server.sendall(b'CONNECT {"verbose":true}\r\n')
        with server.makefile() as lines:
            return lines.readline().startswith("INFO") and lines.readline().startswith("+OK")
    return False
