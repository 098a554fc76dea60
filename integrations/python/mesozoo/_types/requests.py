"""The types of requests, generated from protocol/ by `npm run generate -- python`."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from os import PathLike
from typing import Literal, Required, TypedDict

from .replies import State

Text = str | PathLike[str]


class Mount(TypedDict, total=False):
    source: Required[Text]
    target: Required[Text]
    readOnly: bool | None


class PublishedPort(TypedDict, total=False):
    port: Required[int]
    protocol: Literal["tcp", "udp"] | None


class Parameter(TypedDict, total=False):
    key: Required[Literal["entrypoint", "workdir", "env", "label", "init", "tty", "interactive", "hostname", "domainname", "add-host", "dns", "dns-search", "dns-option", "net-alias", "network-alias", "ip", "volume", "volume-driver", "tmpfs", "read-only", "storage-opt", "shm-size", "memory-swap", "cpus", "cpuset-cpus", "ulimit", "gpus", "device", "device-cgroup-rule", "user", "group-add", "cap-add", "cap-drop", "security-opt", "sysctl", "runtime", "ipc", "cgroupns", "pid", "uts", "userns", "log-driver", "log-opt"]]
    value: Required[Text]


class Container(TypedDict, total=False):
    network: Text | None
    mounts: Sequence[Mount] | None
    publish: Sequence[PublishedPort] | None
    entrypoint: Text | Literal[""] | None
    pull: Literal["missing", "always"] | None
    privileged: bool | None
    parameters: Sequence[Parameter] | None


class Uri(TypedDict, total=False):
    value: Required[Text]
    executable: bool | None
    extract: bool | None
    cache: bool | None
    checksum: Text | None
    outputFile: Text | None


class Volume(TypedDict, total=False):
    name: Required[Text]
    path: Text | None
    readOnly: bool | None


class Terminal(TypedDict, total=False):
    columns: Required[int]
    rows: Required[int]


class Limits(TypedDict, total=False):
    cpus: float | Literal["Infinity"] | None
    mem: float | Literal["Infinity"] | None
    processes: int | Literal["Infinity"] | None
    openFiles: int | None
    addressSpaceMiB: int | None
    fileSizeMiB: int | None


class TimeoutWarning(TypedDict, total=False):
    signal: Required[Literal["SIGHUP", "SIGINT", "SIGQUIT", "SIGABRT", "SIGKILL", "SIGUSR1", "SIGUSR2", "SIGPIPE", "SIGALRM", "SIGTERM", "SIGCONT", "SIGSTOP", "SIGTSTP", "SIGTTIN", "SIGTTOU", "SIGURG", "SIGXCPU", "SIGWINCH"]]
    to: Literal["all", "command", "steps"] | int | None
    beforeSeconds: Required[float | timedelta]


class Http(TypedDict, total=False):
    port: int | Text | None
    path: Text | None
    scheme: Literal["http", "https"] | None
    headers: Mapping[str, Text | None] | None


class Tcp(TypedDict, total=False):
    port: int | Text | None


class HealthCheck(TypedDict, total=False):
    command: Text | None
    argv: Sequence[Text] | None
    http: Http | None
    tcp: Tcp | None
    delaySeconds: float | timedelta | None
    intervalSeconds: float | timedelta | None
    startIntervalSeconds: float | timedelta | None
    timeoutSeconds: float | timedelta | None
    consecutiveFailures: int | None
    gracePeriodSeconds: float | timedelta | None


class ReadinessCheck(TypedDict, total=False):
    command: Text | None
    argv: Sequence[Text] | None
    http: Http | None
    tcp: Tcp | None
    delaySeconds: float | timedelta | None
    intervalSeconds: float | timedelta | None
    startIntervalSeconds: float | timedelta | None
    timeoutSeconds: float | timedelta | None
    consecutiveFailures: int | None


class Install(TypedDict, total=False):
    command: Required[Text]
    inputs: Sequence[Text] | None


class SourceOfService(TypedDict, total=False):
    service: Required[Text]


class SourceOfTask(TypedDict, total=False):
    task: Required[Text]


class NamedSecret(TypedDict, total=False):
    name: Required[Text]
    env: Text | None
    file: Text | None


class File(TypedDict, total=False):
    path: Required[Text]
    data: Text | None
    dataBase64: Text | None
    executable: bool | None


class Output(TypedDict, total=False):
    stdout: Text | None
    stderr: Text | None
    append: bool | None
    reportsEnd: bool | None


class Dependency(TypedDict, total=False):
    taskId: Required[str | int]
    when: Literal["finished", "failed", "ended", "started"] | None
    elements: Literal["same"] | Text | None
    partial: bool | None
    only: Text | None
    delaySeconds: int | timedelta | None


class Lease(TypedDict, total=False):
    session: Text | None
    taskId: str | int | None


class Alternative(TypedDict, total=False):
    attribute: Required[Text]
    equals: Text | None


Constraint = TypedDict(
    "Constraint",
    {
        "attribute": Required[Text],
        "equals": Text | None,
        "not": Text | None,
        "in": Sequence[Text] | None,
        "like": Text | None,
        "exists": bool | None,
        "unique": Literal[True] | None,
        "atMost": int | None,
        "or": Sequence[Alternative] | None,
        "because": Text | None,
    },
    total=False,
)


class Array(TypedDict, total=False):
    indices: Text | None
    values: Sequence[Text] | None
    atOnce: int | None
    numbered: bool | None
    maxFails: int | None


class Gang(TypedDict, total=False):
    ranks: Required[int]
    perAgent: int | None
    endsWithFirst: bool | None
    mpi: bool | None


class Throttle(TypedDict, total=False):
    key: Required[Text]
    atOnce: int | None
    perSecond: float | None


class Retry(TypedDict, total=False):
    attempts: int | None
    delaySeconds: float | timedelta | None
    backoffFactor: float | None
    maxDelaySeconds: float | timedelta | None
    jitter: float | None
    nonRetryableExitCodes: Sequence[int] | None


class Settings(TypedDict, total=False):
    """The fields of `mz.task.submit` that an executor takes too."""

    image: Text | None
    sandbox: bool | None
    container: Container | None
    env: Mapping[str, Text | None] | None
    cwd: Text | None
    umask: Text | None
    failsOnOom: bool | None
    fails_on_oom: bool | None
    terminatesCommandOnly: bool | None
    terminates_command_only: bool | None
    killSignal: Literal["SIGHUP", "SIGINT", "SIGQUIT", "SIGABRT", "SIGUSR1", "SIGUSR2", "SIGPIPE", "SIGALRM", "SIGTERM", "SIGURG", "SIGXCPU", "SIGWINCH"] | None
    kill_signal: Literal["SIGHUP", "SIGINT", "SIGQUIT", "SIGABRT", "SIGUSR1", "SIGUSR2", "SIGPIPE", "SIGALRM", "SIGTERM", "SIGURG", "SIGXCPU", "SIGWINCH"] | None
    user: Text | None
    uris: Sequence[Text | Uri] | None
    volumes: Sequence[Volume] | None
    limits: Limits | None
    timeoutSeconds: float | timedelta | None
    timeout_seconds: float | timedelta | None
    timeoutWarning: TimeoutWarning | None
    timeout_warning: TimeoutWarning | None
    healthCheck: HealthCheck | None
    health_check: HealthCheck | None
    readinessCheck: ReadinessCheck | None
    readiness_check: ReadinessCheck | None
    killGraceSeconds: float | timedelta | None
    kill_grace_seconds: float | timedelta | None
    source: Text | None
    install: Text | Install | None
    sourceOf: SourceOfService | SourceOfTask | None
    source_of: SourceOfService | SourceOfTask | None
    inheritsRetry: Literal[True] | None
    inherits_retry: Literal[True] | None
    sealedEnv: Mapping[str, Text | None] | None
    sealed_env: Mapping[str, Text | None] | None
    secrets: Mapping[str, Text | None] | None
    namedSecrets: Sequence[NamedSecret] | None
    named_secrets: Sequence[NamedSecret] | None
    cwdMarker: Text | None
    cwd_marker: Text | None
    files: Sequence[File] | None
    output: Output | None
    artifacts: Sequence[Text] | None
    resources: Mapping[str, float | None] | None
    dependsOn: Sequence[str | int | Dependency] | None
    depends_on: Sequence[str | int | Dependency] | None
    dependsOnAny: bool | None
    depends_on_any: bool | None
    beginAtMs: int | datetime | None
    begin_at_ms: int | datetime | None
    deadlineAtMs: int | datetime | None
    deadline_at_ms: int | datetime | None
    lease: Lease | None
    requeue: bool | None
    unreachableSeconds: float | timedelta | None
    unreachable_seconds: float | timedelta | None
    revocable: bool | None
    exclusive: bool | None
    labels: Mapping[str, Text | None] | None
    singleton: bool | None
    queue: Text | None
    priority: int | None
    constraints: Sequence[Constraint | Text] | None
    placement: Literal["pack", "spread"] | None
    notify: Text | None
    throttle: Throttle | None
    retry: Retry | None


class Request(Settings, total=False):
    """The request of `mz.task.submit`: a name, and `command` (for /bin/sh) or `argv`."""

    name: Required[Text]
    command: Text | None
    argv: Sequence[Text] | None
    keepsReport: bool | None
    keeps_report: bool | None
    stdin: Literal["stream"] | None
    terminal: Terminal | None
    function: Text | None
    input: object | None
    held: bool | None
    array: Array | None
    gang: Gang | None
    idempotencyKey: Text | None
    idempotency_key: Text | None


class Filter(TypedDict, total=False):
    """The filter of `mz.task.list`."""

    kind: Literal["command", "call"] | None
    function: Text | None
    states: Sequence[State] | None
    name: Text | None
    queue: Text | None
    agentId: Text | None
    agent_id: Text | None
    owner: Text | None
    numbers: Sequence[int] | None
    idPrefix: Text | None
    id_prefix: Text | None
    sinceMs: float | datetime | None
    since_ms: float | datetime | None
    array: str | int | None
