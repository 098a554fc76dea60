"""The task API of mesozoo, for Python 3.11 and later. Copy this file; it needs nats-py.

Requests and answers are dictionaries with the names of docs/reference/subjects.md.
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
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any, Literal, NotRequired, Required, TypedDict, Unpack, cast
from urllib.parse import unquote, urlsplit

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


class Request(TypedDict, total=False):
    """Of `mz.task.submit`: a name, and either `command` (for /bin/sh) or `argv`."""

    name: Required[str]
    command: str
    argv: Sequence[str]
    env: Mapping[str, str]
    sealedEnv: Mapping[str, str]
    secrets: Mapping[str, str]
    cwd: str
    umask: str
    files: Sequence[Mapping[str, str | bool]]
    output: Output
    makes: Sequence[str]
    resources: Mapping[str, float]
    array: Array
    gang: Mapping[str, int]
    dependsOn: Sequence[str | Dependency]
    beginAtMs: int
    deadlineAtMs: int
    held: bool
    singleton: bool
    exclusive: bool
    queue: str
    priority: int
    constraints: Sequence[Mapping[str, object]]
    placement: Literal["pack", "spread"]
    user: str
    limits: Mapping[str, int]
    retry: Retry
    requeue: bool
    timeoutSeconds: float
    timeoutWarning: Mapping[str, object]
    killGraceSeconds: float
    labels: Mapping[str, str]
    notify: str
    idempotencyKey: str


class Filter(TypedDict, total=False):
    """Of `mz.task.list`. `name` may have `*` and `?`; `array` asks for the elements of one."""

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
    unfinished: int
    passed: int
    unfinishedIndices: NotRequired[str]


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


class Task(Summary):
    owner: str
    request: Request
    submittedAtMs: int
    history: list[dict[str, Any]]
    attempt: NotRequired[dict[str, Any]]
    notification: NotRequired[dict[str, Any]]


class MesozooError(Exception):
    """`code` is one of docs/reference/errors.md; `definite`: nothing was changed."""

    def __init__(self, code: str, message: str, definite: bool) -> None:
        super().__init__(f"{code}: {message}")
        self.code = code
        self.definite = definite


_NOT_TAKEN = {"UNAVAILABLE", "NOT_LEADER", "TOO_MANY_REQUESTS"}
_LOST = {"TIMEOUT", "CONNECTION_LOST"}
_CREDENTIALS = {"user", "token", "user_credentials", "nkeys_seed", "nkeys_seed_str"}
_ANSWER_SECONDS = 6
_WAIT_SECONDS = 3
_TASKS_PER_WAIT = 1000


class Cluster:
    """All methods raise MesozooError: for a refusal, or after `patience_seconds` without a leader."""

    def __init__(self, connection: Client, name: str = "mz", patience_seconds: float = 60) -> None:
        self.connection = connection
        self.name = name
        self.patience_seconds = patience_seconds

    async def submit(self, *, here: bool = False, **request: Unpack[Request]) -> str:
        """The id of the new task. `here`: in this very directory, with this environment."""
        with _from_where(request, here) as whole:
            # By the key a repeat finds the task whose answer was lost.
            keyed = {"idempotencyKey": f"mesozoo-auto/{secrets.token_hex(16)}", **whole}
            return str((await self.ask("task.submit", keyed, repeatable=True))["taskId"])

    async def wait(self, *task_ids: str, timeout_seconds: float = math.inf) -> list[Summary]:
        """How each has ended, in their order. Raises TimeoutError; the tasks go on then."""
        until = time.monotonic() + timeout_seconds
        ended: dict[str, Summary] = {}
        while rest := [each for each in task_ids if each not in ended]:
            seconds = max(0, min(_WAIT_SECONDS, until - time.monotonic()))
            request = {"taskIds": rest[:_TASKS_PER_WAIT], "timeoutSeconds": seconds}
            answer = await self.ask("task.wait", request, repeatable=True)
            if answer["ended"]:
                ended.update((task["taskId"], task) for task in answer["tasks"])
            elif time.monotonic() >= until:
                raise TimeoutError(f"not all tasks have ended after {timeout_seconds} s")
        return [ended[each] for each in task_ids]

    async def get(self, task_id: str) -> Task:
        """Element 7 of an array is `f"{task_id}_7"`, here and elsewhere."""
        return cast(Task, await self.ask("task.get", {"taskId": task_id}, repeatable=True))

    async def tasks(self, **wanted: Unpack[Filter]) -> AsyncIterator[Task]:
        """Through all pages, in the order of the ids."""
        request = dict(wanted)
        while True:
            page = await self.ask("task.list", request, repeatable=True)
            for task in page["tasks"]:
                yield task
            if not page["more"] or not page["tasks"]:
                return
            request["after"] = page["tasks"][-1]["taskId"]

    async def output(self, task_id: str, stream: Literal["stdout", "stderr"] = "stdout") -> bytes:
        """All that its last try has written so far; of very much, the end that is kept."""
        written = bytearray()
        offset = 0
        while True:
            request = {"taskId": task_id, "stream": stream, "offset": offset}
            piece = await self.ask("task.output", request, repeatable=True)
            data = piece.get("data", "").encode() or base64.b64decode(piece.get("dataBase64", ""))
            written += data
            offset = piece["offset"] + len(data)
            if not data or offset >= piece["size"]:
                return bytes(written)

    async def explain(self, task_id: str) -> str:
        """Why it is where it is, in one sentence."""
        return str((await self.ask("task.explain", {"taskId": task_id}, repeatable=True))["why"])

    async def kill(self, task_id: str) -> None:
        """Does not wait for its end; one that has ended is left as it is."""
        try:
            await self.ask("task.kill", {"taskId": task_id}, repeatable=True)
        except MesozooError as error:
            if error.code != "TASK_ENDED":
                raise

    async def hold(self, task_id: str) -> None:
        """A task that waits does not start until it is released."""
        await self.ask("task.hold", {"taskId": task_id}, repeatable=True)

    async def release(self, task_id: str) -> None:
        """A held task may start."""
        await self.ask("task.release", {"taskId": task_id})

    async def retry(self, task_id: str) -> str:
        """The id of a new task that runs an ended one again; of an array what did not finish."""
        request = {"taskId": task_id, "idempotencyKey": f"mesozoo-auto/{secrets.token_hex(16)}"}
        return str((await self.ask("task.retry", request, repeatable=True))["taskId"])

    async def schedule(
        self,
        expression: str,
        *,
        time_zone: str = "UTC",
        here: bool = False,
        **task: Unpack[Request],
    ) -> dict[str, Any]:
        """Adds a schedule under the task's name, and returns it: `nextAtMs` is its first run."""
        with _from_where(task, here) as whole:
            request = {"schedule": expression, "timeZone": time_zone, "task": whole}
            return await self.ask("cron.add", request, repeatable=True)

    async def ask(
        self, subject: str, request: Mapping[str, object], *, repeatable: bool = False
    ) -> dict[str, Any]:
        """Any request, such as "task.change". `repeatable`: twice does no harm."""
        until = time.monotonic() + self.patience_seconds
        definite = True
        while True:
            try:
                return await self._ask_once(f"{self.name}.{subject}", request)
            except MesozooError as error:
                # An earlier try that was lost may have been carried out.
                error.definite = definite = definite and error.definite
                passes = error.code in _NOT_TAKEN or (repeatable and error.code in _LOST)
                if not passes or time.monotonic() >= until:
                    raise
            await asyncio.sleep(0.2)

    async def _ask_once(self, subject: str, request: Mapping[str, object]) -> dict[str, Any]:
        # os.environ is a Mapping, and no dict.
        payload = json.dumps(request, default=dict).encode()
        try:
            message = await self.connection.request(subject, payload, timeout=_ANSWER_SECONDS)
        except nats.errors.NoRespondersError as cause:
            raise MesozooError("UNAVAILABLE", f"no master listens on {subject}", True) from cause
        except nats.errors.TimeoutError as cause:
            raise MesozooError("TIMEOUT", f"no answer on {subject}", False) from cause
        except nats.errors.MaxPayloadError as cause:
            raise MesozooError("PAYLOAD_TOO_LARGE", "larger than a message", True) from cause
        answer: dict[str, Any] = json.loads(message.data)
        if error := answer.get("error"):
            raise MesozooError(error["code"], error["message"], error["definite"])
        return answer


@asynccontextmanager
async def connect(servers: str | None = None, **options: Any) -> AsyncIterator[Cluster]:
    """To `servers`, else MESOZOO_NATS, else this machine. `options` and errors are nats.connect's.

    Without credentials the account proves itself, as for the command; a refusal raises MesozooError.
    """
    servers = servers or os.environ.get("MESOZOO_NATS") or "nats://127.0.0.1:4222"
    here = re.fullmatch(r"(?:nats://)?(?:127\.0\.0\.1|localhost)(?::(\d+))?", servers)
    if here and sys.platform == "linux" and not _CREDENTIALS & options.keys():
        port = int(here[1] or 4222)
        if login := await asyncio.to_thread(_prove_account, port):
            servers, options = f"nats://127.0.0.1:{port}", {**options, **login}
    first = urlsplit(servers.split(",")[0])
    if first.username and first.password:
        options = {"user": unquote(first.username), "password": unquote(first.password), **options}
        servers = re.sub(r"//[^@,]*@", "//", servers)
    if first.scheme == "tls" and (authority := os.environ.get("MESOZOO_CA")):
        options = {"tls": _trusting(authority), **options}
    name = os.environ.get("MESOZOO_CLUSTER") or "mz"
    if (owner := _owner_of(options)) != "local":
        token = re.sub(r"[^A-Za-z0-9_-]", lambda sign: f"~{ord(sign[0]):x}", owner)
        name, options = f"{name}.as.{token}", {"inbox_prefix": f"_MZ_INBOX.user.{token}", **options}
    connection = await nats.connect(servers.split(","), **options)
    try:
        yield Cluster(connection, name)
    finally:
        await connection.close()


def _owner_of(login: Mapping[str, Any]) -> str:
    """The cluster's users have passwords of this form; any other login asks on the plain subjects."""
    is_user = re.fullmatch(r"u_[0-9a-f]{40}", login.get("password") or "")
    return str(login["user"]).removeprefix("~") if is_user else "local"


def _prove_account(port: int) -> dict[str, str] | None:
    """Makes the directory that the door of `npm start` names: its owner gets his login."""
    in_task = "local" if "MESOZOO_TASK_ID" in os.environ else None
    owner = os.environ.get("MESOZOO_OWNER") or in_task
    try:
        with socket.socket(socket.AF_UNIX) as door, door.makefile() as lines:
            door.settimeout(15)
            door.connect(f"\0mesozoo-login-{port}")
            door.sendall(json.dumps({"owner": owner}).encode() + b"\n")
            proof = Path(json.loads(lines.readline())["directory"], f"for-port-{port}")
            proof.mkdir(0o1700)
            account = proof.owner()
            door.sendall(b"{}\n")
            answer = json.loads(lines.readline())
    except (OSError, ValueError, KeyError):
        return None
    if error := answer.get("error"):
        raise MesozooError(error["code"], error["message"], error["definite"])
    login: dict[str, str] | None = answer.get("login")
    # Anybody can open a door where the cluster has none, and hand out his own login.
    if login and _owner_of(login) in (owner, "local", account):
        return {"user": login["user"], "password": login["password"]}
    return None


def _trusting(authority: str) -> ssl.SSLContext:
    """MESOZOO_CA is the path of a PEM file, or the certificate in base64."""
    if authority.startswith("/"):
        return ssl.create_default_context(cafile=authority)
    return ssl.create_default_context(cadata=base64.b64decode(authority))


@contextmanager
def _from_where(request: Request, here: bool) -> Iterator[Mapping[str, object]]:
    """By a mark in it, agents tell this directory from others of its name."""
    if not here:
        yield request
        return
    mark = Path(request.get("cwd", ".")).absolute() / f".mesozoo-{secrets.token_hex(16)}"
    mark.touch()
    try:
        variables = {**os.environ, **request.get("sealedEnv", {})}
        yield {**request, "cwd": str(mark.parent), "cwdMark": mark.name, "sealedEnv": variables}
    finally:
        mark.unlink()
