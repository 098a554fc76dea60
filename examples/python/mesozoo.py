"""The task API of mesozoo, for Python 3.11 and later. It is one file, and needs only nats-py.

Requests and replies are dictionaries with the fields in docs/reference/subjects.md.
Times called `...AtMs` are milliseconds since 1970; memory and disk are in MiB.
"""

import asyncio
import base64
import json
import math
import os
import re
import secrets
import socket
import ssl
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path
from typing import Any, Literal, NotRequired, Required, TypedDict, Unpack, cast
from urllib.parse import unquote

import nats
import nats.errors
from nats.aio.client import Client

State = Literal[
    "TASK_BLOCKED",
    "TASK_QUEUED",
    "TASK_STAGING",
    "TASK_STARTING",
    "TASK_RUNNING",
    "TASK_KILLING",
    "TASK_UNREACHABLE",
    "TASK_FINISHED",
    "TASK_FAILED",
    "TASK_KILLED",
    "TASK_ERROR",
    "TASK_LOST",
]


class Array(TypedDict, total=False):
    indices: str
    values: Sequence[str]
    atOnce: int
    maxFails: int


class Dependency(TypedDict, total=False):
    taskId: Required[str]
    when: Literal["finished", "failed", "ended"]
    elements: str


class Output(TypedDict, total=False):
    stdout: str
    stderr: str
    append: bool


class Retry(TypedDict, total=False):
    attempts: int
    delaySeconds: float
    backoffFactor: float
    maxDelaySeconds: float
    nonRetryableExitCodes: Sequence[int]


class Request(TypedDict, total=False):
    """The request of `mz.task.submit`: a name, and either `command` (for /bin/sh) or `argv`."""

    name: Required[str]
    command: str
    argv: Sequence[str]
    env: Mapping[str, str]
    sealedEnv: Mapping[str, str]
    secrets: Mapping[str, str]
    cwd: str
    umask: str
    keepsReport: bool
    failsOnOom: bool
    terminatesCommandOnly: bool
    killSignal: str
    dependsOnAny: bool
    files: Sequence[Mapping[str, str | bool]]
    output: Output
    artifacts: Sequence[str]
    resources: Mapping[str, float]
    array: Array
    gang: Mapping[str, int]
    dependsOn: Sequence[str | Dependency]
    beginAtMs: int
    deadlineAtMs: int
    lease: Mapping[Literal["session", "taskId"], str]
    held: bool
    singleton: bool
    exclusive: bool
    revocable: bool
    queue: str
    priority: int
    constraints: Sequence[Mapping[str, object]]
    placement: Literal["pack", "spread"]
    user: str
    limits: Mapping[str, int]
    retry: Retry
    requeue: bool
    unreachableSeconds: float
    timeoutSeconds: float
    timeoutWarning: Mapping[str, object]
    killGraceSeconds: float
    labels: Mapping[str, str]
    notify: str
    idempotencyKey: str


class Filter(TypedDict, total=False):
    """The filter of `mz.task.list`. `name` may contain `*` and `?`; `array` selects elements."""

    states: Sequence[State]
    name: str
    queue: str
    owner: str
    array: str
    sinceMs: float


class ArrayCounts(TypedDict):
    elements: int
    waiting: int
    running: int
    finished: int
    unsuccessful: int
    expanded: int
    unsuccessfulIndices: NotRequired[str]
    failures: NotRequired[int]


class Summary(TypedDict):
    taskId: str
    number: int
    name: str
    state: State
    attempts: int
    endedAtMs: NotRequired[int]
    exitCode: NotRequired[int]
    signal: NotRequired[str]
    reason: NotRequired[str]
    message: NotRequired[str]
    array: NotRequired[ArrayCounts]


class Result(Summary, total=False):
    """`report` is the text that a task with `keepsReport` has written to its file `report`."""

    report: str
    reportTruncated: bool
    reportAltered: bool
    labels: dict[str, str]
    omitted: list[Literal["report", "labels"]]


class Task(Summary):
    owner: str
    request: Request
    submittedAtMs: int
    history: list[dict[str, Any]]
    attempt: NotRequired[dict[str, Any]]
    notification: NotRequired[dict[str, Any]]


class End(TypedDict):
    position: str
    taskId: str
    number: int
    name: str
    state: State
    atMs: int
    exitCode: NotRequired[int]
    signal: NotRequired[str]
    reason: NotRequired[str]
    message: NotRequired[str]
    labels: NotRequired[dict[str, str]]
    report: NotRequired[str]
    reportTruncated: NotRequired[bool]


class MesozooError(Exception):
    """`code` is listed in docs/reference/errors.md. If `definite`, the request had no effect.

    Otherwise, repeating the request with `idempotency_key` is safe, if it has one.
    """

    def __init__(self, code: str, message: str, definite: bool) -> None:
        super().__init__(f"{code}: {message}")
        self.code = code
        self.definite = definite
        self.idempotency_key: str | None = None


_REJECTED = {"UNAVAILABLE", "NOT_LEADER", "TOO_MANY_REQUESTS"}
_INDEFINITE = {"TIMEOUT", "CONNECTION_LOST"}
_CREDENTIALS = {"user", "token", "user_credentials", "nkeys_seed", "nkeys_seed_str"}
_REPLY_SECONDS = 6
_WAIT_SECONDS = 3
_SERVER_CHECK_SECONDS = 2
# How long a login waits for a supervisor that runs, and for one that systemd may restart.
_LOGIN_SECONDS = 300
_RESTART_SECONDS = 10
_NO_ANSWER = (ConnectionError, TimeoutError, BlockingIOError, json.JSONDecodeError)
_TASKS_PER_WAIT = 1000
_TRACE_HEADERS = {"traceparent", "tracestate"}


class Cluster:
    """All methods raise MesozooError: if rejected, or after `retry_seconds` without a leader."""

    def __init__(self, connection: Client, name: str = "mz", retry_seconds: float = 60) -> None:
        self.connection = connection
        self.name = name
        self.retry_seconds = retry_seconds
        self.log_in_again: Callable[[], Awaitable[Client]] | None = None
        self._login_lock = asyncio.Lock()
        self._next_server_check = 0.0

    async def submit(
        self,
        *,
        here: bool = False,
        trace: Mapping[str, str] | None = None,
        **request: Unpack[Request],
    ) -> str:
        """Returns the task id. With `here`, the task runs in this directory and environment.

        `trace` has `traceparent` and perhaps `tracestate`, as a W3C propagator injects them.
        """
        headers = {
            name: value
            for name, value in (trace or {}).items()
            if name.lower() in _TRACE_HEADERS and value.isprintable()
        }
        with _submit_environment(request, here, has_trace=bool(headers)) as full_request:
            # With a key, a retry after a lost reply returns the same task.
            keyed = {"idempotencyKey": f"mesozoo-auto/{secrets.token_hex(16)}", **full_request}
            reply = await self.request("task.submit", keyed, idempotent=True, headers=headers)
            return str(reply["taskId"])

    async def wait(self, *task_ids: str, timeout_seconds: float = math.inf) -> list[Result]:
        """Returns the results in argument order. On TimeoutError, the tasks keep running."""
        until = time.monotonic() + timeout_seconds
        ended: dict[str, Result] = {}
        while rest := [each for each in task_ids if each not in ended]:
            seconds = max(0, min(_WAIT_SECONDS, until - time.monotonic()))
            request = {"taskIds": rest[:_TASKS_PER_WAIT], "timeoutSeconds": seconds}
            reply = await self.request("task.wait", request, idempotent=True)
            if reply["ended"]:
                ended.update((task["taskId"], task) for task in reply["tasks"])
            elif time.monotonic() >= until:
                raise TimeoutError(f"not all tasks have ended after {timeout_seconds} s")
        # One reply has room for only some large reports, but always for that of a single task.
        if len(ended) > 1:
            for each in [each for each, task in ended.items() if "omitted" in task]:
                seconds = max(0, until - time.monotonic())
                [ended[each]] = await self.wait(each, timeout_seconds=seconds)
        return [ended[each] for each in task_ids]

    async def position(self) -> str:
        """Returns the position of the latest end. A new consumer stores it before it submits."""
        return str((await self.request("task.ends", {"after": "now"}, idempotent=True))["position"])

    async def events(self, *, after: str) -> AsyncIterator[End]:
        """Yields every end after a position, "now" or "oldest", and waits while no master answers.

        Raises POSITION_EXPIRED or POSITION_INVALID instead of skipping an end.
        """
        # The first request does not wait: repeating it later would move "now".
        request: dict[str, object] = {"after": after}
        while True:
            try:
                page = await self.request("task.ends", request, idempotent=True)
            except MesozooError as error:
                if error.code not in _REJECTED | _INDEFINITE or self.connection.is_closed:
                    raise
                await asyncio.sleep(0.2)
                continue
            for end in page["ends"]:
                yield end
            request = {"after": page["position"], "timeoutSeconds": _WAIT_SECONDS}

    async def get(self, task_id: str) -> Task:
        """Element 7 of an array has the id `f"{task_id}_7"`, in all methods."""
        return cast(Task, await self.request("task.get", {"taskId": task_id}, idempotent=True))

    async def tasks(self, **filters: Unpack[Filter]) -> AsyncIterator[Task]:
        """Iterates over all matching tasks in id order."""
        request = dict(filters)
        while True:
            page = await self.request("task.list", request, idempotent=True)
            for task in page["tasks"]:
                yield task
            if not page["more"] or not page["tasks"]:
                return
            request["after"] = page["tasks"][-1]["taskId"]

    async def output(self, task_id: str, stream: Literal["stdout", "stderr"] = "stdout") -> bytes:
        """Returns the output of the last attempt so far, or its retained tail if it is long."""
        written = bytearray()
        offset = 0
        while True:
            request = {"taskId": task_id, "stream": stream, "offset": offset}
            chunk = await self.request("task.output", request, idempotent=True)
            data = chunk.get("data", "").encode() or base64.b64decode(chunk.get("dataBase64", ""))
            written += data
            offset = chunk["offset"] + len(data)
            if not data or offset >= chunk["size"]:
                return bytes(written)

    async def explain(self, task_id: str) -> str:
        """Explains the task's state in one sentence."""
        reply = await self.request("task.explain", {"taskId": task_id}, idempotent=True)
        return str(reply["summary"])

    async def kill(self, task_id: str) -> None:
        """Returns without waiting for the task to end. Ignores a task that has already ended."""
        try:
            await self.request("task.kill", {"taskId": task_id}, idempotent=True)
        except MesozooError as error:
            if error.code != "TASK_ENDED":
                raise

    async def hold(self, task_id: str) -> None:
        """Keeps a waiting task from starting until it is released."""
        await self.request("task.hold", {"taskId": task_id}, idempotent=True)

    async def release(self, task_id: str) -> None:
        """Lets a held task start."""
        await self.request("task.release", {"taskId": task_id})

    async def retry(self, task_id: str, **changes: object) -> str:
        """Reruns an ended task, or an array's unsuccessful elements. Returns the new task's id.

        `changes` are those of `mz.task.change`, for example `resources={"mem": 500}`.
        """
        key = f"mesozoo-auto/{secrets.token_hex(16)}"
        request: dict[str, object] = {"taskId": task_id, "idempotencyKey": key}
        if changes:
            request["changes"] = changes
        return str((await self.request("task.retry", request, idempotent=True))["taskId"])

    async def schedule(
        self,
        expression: str,
        *,
        time_zone: str = "UTC",
        here: bool = False,
        **task: Unpack[Request],
    ) -> dict[str, Any]:
        """Adds a schedule under the task's name, and returns it: `nextAtMs` is its first run."""
        with _submit_environment(task, here) as full_request:
            request = {"schedule": expression, "timeZone": time_zone, "task": full_request}
            return await self.request("cron.add", request, idempotent=True)

    async def run_schedule(self, name: str) -> list[str]:
        """Runs a schedule now, in addition to its due times. Returns the ids of its tasks."""
        reply = await self.request("cron.run", {"name": name})
        return [task["taskId"] for task in reply["tasks"]]

    async def request(
        self,
        subject: str,
        request: Mapping[str, object],
        *,
        idempotent: bool = False,
        headers: dict[str, str] | None = None,
    ) -> dict[str, Any]:
        """Sends any request, such as "task.change". Set `idempotent` if it is safe to repeat."""
        # os.environ is a Mapping, but not a dict.
        payload = json.dumps(request, default=dict).encode()
        until = time.monotonic() + self.retry_seconds
        unknown_attempts = 0
        try:
            while True:
                unknown_attempts += 1
                try:
                    return await self._request_once(f"{self.name}.{subject}", payload, headers)
                except MesozooError as error:
                    if error.definite:
                        unknown_attempts -= 1
                    code = error.code
                    retryable = code in _REJECTED or (idempotent and code in _INDEFINITE)
                    if code in ("UNAVAILABLE", "TIMEOUT"):
                        await self._leave_server_without_leader()
                    if not retryable or time.monotonic() >= until:
                        raise
                await asyncio.sleep(0.2)
        except BaseException as error:
            # The error keeps its type, because asyncio must recognize a cancellation.
            if unknown_attempts > 0:
                key = request.get("idempotencyKey")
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
        except (nats.errors.NoRespondersError, nats.errors.TimeoutError):
            await self.connection.force_reconnect()

    async def _request_once(
        self, subject: str, payload: bytes, headers: dict[str, str] | None
    ) -> dict[str, Any]:
        async with self._login_lock:
            # The password may have been rotated.
            if not self.connection.is_connected and self.log_in_again:
                self.connection = await self.log_in_again()
        # nats-py would buffer the request, and send it however long after its call has failed.
        if not self.connection.is_connected and not self.connection.is_closed:
            raise MesozooError("UNAVAILABLE", f"no connection to NATS for {subject}", True)
        try:
            message = await self.connection.request(
                subject, payload, timeout=_REPLY_SECONDS, headers=headers or None
            )
        except nats.errors.NoRespondersError as cause:
            raise MesozooError("UNAVAILABLE", f"no master listens on {subject}", True) from cause
        except nats.errors.TimeoutError as cause:
            raise MesozooError("TIMEOUT", f"no reply on {subject}", False) from cause
        except nats.errors.MaxPayloadError as cause:
            raise MesozooError("PAYLOAD_TOO_LARGE", "request is too large", True) from cause
        reply: dict[str, Any] = json.loads(message.data)
        if "stream" in reply and "seq" in reply:
            problem = f"the JetStream stream {reply['stream']} has answered on {subject}"
            raise MesozooError("INTERNAL", f"{problem}: remove that subject from it", False)
        if error := reply.get("error"):
            raise MesozooError(error["code"], error["message"], error["definite"])
        return reply


@asynccontextmanager
async def connect(servers: str | None = None, **options: Any) -> AsyncIterator[Cluster]:
    """Connects to `servers`, MESOZOO_NATS or localhost. `options` go to nats.connect.

    What neither has comes from the command line's variables, such as MESOZOO_CREDS.
    Without credentials, authenticates as the local Unix account; a rejection raises MesozooError.
    """
    servers = servers or os.environ.get("MESOZOO_NATS") or "nats://127.0.0.1:4222"
    servers, options = _read_login(servers, options)
    here = re.fullmatch(r"(?:nats://)?(?:127\.0\.0\.1|localhost)(?::(\d+))?", servers)
    login = None
    if here and sys.platform == "linux" and not _CREDENTIALS & options.keys():
        port = int(here[1] or 4222)
        if login := await _wait_for_login(port):
            options = {**options, **login}
            servers = options.pop("url", f"nats://127.0.0.1:{port}")
    name = os.environ.get("MESOZOO_CLUSTER") or "mz"
    if (owner := _get_owner(options)) != "local":
        token = re.sub(r"[^A-Za-z0-9_-]", lambda sign: f"~{ord(sign[0]):x}", owner)
        inbox = f"{token}~host" if re.match(r"host_\w+~", options["user"]) else token
        name, options = f"{name}.as.{token}", {"inbox_prefix": f"_MZ_INBOX.user.{inbox}", **options}
    urls = servers.split(",")

    async def leave_lame_duck() -> None:
        # The only server would not take the connection back.
        if len(cluster.connection.servers) > 1:
            await cluster.connection.force_reconnect()

    options.setdefault("lame_duck_mode_cb", leave_lame_duck)

    async def log_in_again() -> Client:
        if cluster.connection.is_closed:
            options.update(await _wait_for_login(port) or {})
            return await _open_connection(options.pop("url", servers).split(","), options)
        # Without an answer, nats-py keeps reconnecting with the present login.
        with suppress(*_NO_ANSWER):
            options.update(await asyncio.to_thread(_authenticate_locally, port) or {})
        cluster.connection.options.update(user=options["user"], password=options["password"])
        return cluster.connection

    cluster = Cluster(await _open_connection(urls, options), name)
    cluster.log_in_again = log_in_again if login else None
    try:
        yield cluster
    finally:
        cluster.log_in_again = None
        await cluster.connection.close()


async def _open_connection(urls: list[str], options: Mapping[str, Any]) -> Client:
    """By default, nats-py would close the connection for good after an outage of two minutes."""
    connection = await nats.connect(urls, **options)
    # As an argument, this would also make the first connection wait without a limit.
    connection.options["max_reconnect_attempts"] = options.get("max_reconnect_attempts", -1)
    return connection


def _get_owner(login: Mapping[str, Any]) -> str:
    """Cluster users have passwords of this form; any other login acts as the user `local`."""
    is_user = re.fullmatch(r"u_[0-9a-f]{40}", login.get("password") or "")
    return str(login["user"]).rpartition("~")[2] if is_user else "local"


async def _wait_for_login(port: int) -> dict[str, Any] | None:
    """Waits for a supervisor that restarts. Returns None to connect without a login."""
    started = supervisor_seen = time.monotonic()
    uid: int | None = None
    while True:
        try:
            return await asyncio.to_thread(_authenticate_locally, port)
        except _NO_ANSWER as error:
            has_socket = not isinstance(error, ConnectionRefusedError)
        # A new supervisor opens its socket and then stops the old NATS, perhaps just now.
        had_server = uid is not None
        uid, supervisor = await asyncio.to_thread(_find_managed_server, port)
        if uid is None and not has_socket and not had_server:
            return None
        # An anonymous connection acts as `local`, so it must not replace another user's login.
        is_local = uid == os.getuid() and os.environ.get("MESOZOO_OWNER") in (None, "", "local")
        # A slow supervisor may be the next release, which may end anonymous access.
        is_away = supervisor is None or (supervisor == "suspended" and has_socket)
        if is_local and is_away and await asyncio.to_thread(_admits_anonymous, port):
            return None
        now = time.monotonic()
        state = 'has exited and left NATS running: start it again with "mesozoo up"'
        if has_socket or supervisor:
            supervisor_seen = now
            state = "does not answer: see its output, or resume it if it is suspended"
        if now - started > _LOGIN_SECONDS or now - supervisor_seen > _RESTART_SECONDS:
            problem = f"cannot log in, because the supervisor of the cluster on port {port} {state}"
            raise MesozooError("AUTH_FAILED", problem, True)
        await asyncio.sleep(0.25)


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
    """Asks directly, because nats-py would repeat a rejected connection for two minutes."""
    with suppress(OSError), socket.create_connection(("127.0.0.1", port), 15) as server:
        server.sendall(b'CONNECT {"verbose":true}\r\n')
        with server.makefile() as lines:
            return lines.readline().startswith("INFO") and lines.readline().startswith("+OK")
    return False


def _authenticate_locally(port: int) -> dict[str, Any] | None:
    """Proves our Unix account to the supervisor by creating a directory. Raises _NO_ANSWER."""
    in_task = "local" if "MESOZOO_TASK_ID" in os.environ else None
    owner = os.environ.get("MESOZOO_OWNER") or in_task
    try:
        with socket.socket(socket.AF_UNIX) as server, server.makefile() as lines:
            server.settimeout(15)
            server.connect(f"\0mesozoo-login-{port}")
            server.sendall(json.dumps({"owner": owner}).encode() + b"\n")
            proof = Path(json.loads(lines.readline())["directory"], f"for-port-{port}")
            account = None
            # The directory is missing in a sandbox, but also if the server has dropped this caller.
            with suppress(FileNotFoundError):
                proof.mkdir(0o1700)
                account = proof.owner()
            server.sendall(b"{}\n")
            reply = json.loads(lines.readline())
    except _NO_ANSWER:
        raise
    except (OSError, ValueError, KeyError):
        return None
    if account is None:
        return None
    if error := reply.get("error"):
        raise MesozooError(error["code"], error["message"], error["definite"])
    return _check_login(reply["login"], port, owner, account) if reply.get("login") else None


def _check_login(
    login: Mapping[str, Any], port: int, owner: str | None, account: str
) -> dict[str, Any] | None:
    """Any user could run a fake login server, and hand out their own login or servers."""
    names_account = f"A{account.encode().hex()}~" in login["user"]
    if _get_owner(login) not in (owner, "local", account) and not names_account:
        return None
    options = {"user": login["user"], "password": login["password"]}
    # An agent-only host names its cluster's servers, and has none on loopback.
    if membership := login.get("membership"):
        with suppress(OSError), socket.create_connection(("127.0.0.1", port), 15):
            problem = f"a joined host and another program both claim port {port}: stop that program"
            raise MesozooError("AUTH_FAILED", problem, True)
        context = ssl.create_default_context(cadata=membership["caPem"])
        options.update(url=membership["url"], tls=context)
    return options


def _read_login(servers: str, options: Mapping[str, Any]) -> tuple[str, dict[str, Any]]:
    """Returns the addresses without their secret, and `options` completed with the login."""
    if re.search(r"(^|,)\s*\w+://[^@,]*,(?![^@]*://)[^@]*@", servers):
        raise MesozooError("BAD_ARGUMENT", 'a "," in the credentials must be written %2C', True)
    in_url = re.compile(r"((?:^|,)\s*(?:\w+://)?)([^,]*)@")
    login: dict[str, Any] = {}
    if found := in_url.search(servers):
        user, colon, password = map(unquote, found[2].partition(":"))
        login = {"user": user, "password": password} if colon else {"token": user}
    elif creds := os.environ.get("MESOZOO_CREDS"):
        login = {"user_credentials": creds}
    elif nkey := os.environ.get("MESOZOO_NKEY"):
        # nats-py would take a comment or the final newline for part of the seed.
        if not (seed := re.search(r"\bSU[A-Z2-7]{56}\b", Path(nkey).read_text())):
            raise MesozooError("BAD_ARGUMENT", f"MESOZOO_NKEY: {nkey} has no user's seed", True)
        login = {"nkeys_seed_str": seed[0]}
    if _CREDENTIALS & options.keys():
        login = {}
    is_first = os.environ.get("MESOZOO_TLS_FIRST") in ("1", "true")
    if is_first or "tls://" in servers or os.environ.get("MESOZOO_CERT"):
        login.update(tls=options.get("tls") or _create_tls_context(), tls_handshake_first=is_first)
    return in_url.sub(r"\1", servers).replace(" ", ""), {**login, **options}


def _create_tls_context() -> ssl.SSLContext:
    """MESOZOO_CA is the path of a PEM file, or the certificate in base64."""
    authority = os.environ.get("MESOZOO_CA", "")
    if authority.startswith("MI") and not os.path.exists(authority):
        context = ssl.create_default_context(cadata=base64.b64decode(authority))
    else:
        context = ssl.create_default_context(cafile=authority or None)
    if certificate := os.environ.get("MESOZOO_CERT"):
        context.load_cert_chain(certificate, os.environ.get("MESOZOO_KEY") or None)
    return context


@contextmanager
def _submit_environment(
    request: Request, here: bool, has_trace: bool = False
) -> Iterator[Mapping[str, object]]:
    """Creates a marker file, by which agents distinguish this directory from a namesake."""
    if not here:
        yield request
        return
    marker = Path(request.get("cwd", ".")).absolute() / f".mesozoo-{secrets.token_hex(16)}"
    marker.touch()
    try:
        # An inherited TRACEPARENT would override the one that the caller has given.
        replaced = _TRACE_HEADERS if has_trace else set()
        inherited = {name: os.environ[name] for name in os.environ if name.lower() not in replaced}
        variables = {**inherited, **request.get("sealedEnv", {})}
        directory = {"cwd": str(marker.parent), "cwdMarker": marker.name}
        yield {**request, **directory, "sealedEnv": variables}
    finally:
        marker.unlink()
