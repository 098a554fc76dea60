"""The types of replies, generated from protocol/ by `npm run generate -- python`."""

from typing import Any, Literal, Required, TypedDict

State = Literal["TASK_BLOCKED", "TASK_QUEUED", "TASK_STAGING", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING", "TASK_UNREACHABLE", "TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_ERROR", "TASK_LOST"]


class FilesEntry(TypedDict, total=False):
    bytes: Required[int]
    path: Required[str]
    sha256: Required[str]


class Payload(TypedDict, total=False):
    files: Required[list[FilesEntry]]
    secrets: list[str]
    variables: Required[list[str]]


class Notification(TypedDict, total=False):
    senders: int
    state: Required[Literal["delivered", "failed", "sending", "waiting"]]
    taskId: str


class Requeue(TypedDict, total=False):
    attempt: Required[int]
    isAtLimit: bool
    loss: int
    message: str
    reason: str


class Used(TypedDict, total=False):
    cpuSeconds: Required[float]
    memMiB: float
    stderrBytes: int
    stdoutBytes: int
    wallSeconds: float


class Rank(TypedDict, total=False):
    agentId: Required[str]
    attemptId: Required[str]
    checkMessage: str
    checkTimedOut: bool
    endedAtMs: int
    exitCode: int
    healthy: bool
    hostname: Required[str]
    machineName: str
    nodeName: str
    ready: bool
    resources: Required[dict[str, Any]]
    signal: str
    startedAtMs: int
    state: Required[State]
    used: Used


class ErrorEntry(TypedDict, total=False):
    message: Required[str]
    name: Required[str]
    stack: str


class Attempt(TypedDict, total=False):
    agentId: Required[str]
    attemptId: Required[str]
    checkMessage: str
    checkTimedOut: bool
    endedAtMs: int
    error: ErrorEntry
    exitCode: int
    healthy: bool
    hostname: Required[str]
    machineName: str
    nodeName: str
    progress: Any
    promotedAtMs: int
    ranks: list[Rank]
    ready: bool
    report: str
    reportAltered: bool
    reportTruncated: bool
    requeue: Requeue
    resources: Required[dict[str, Any]]
    result: Any
    revocable: bool
    signal: str
    stagedAtMs: Required[int]
    startedAtMs: int
    suspendedAtMs: int
    suspendedMs: int
    suspensions: list[list[int]]
    used: Used
    worker: str


class HistoryEntry(TypedDict, total=False):
    atMs: Required[int]
    attemptId: str
    memoryKill: str
    message: str
    reason: str
    state: Required[State]


class ArrayCounts(TypedDict, total=False):
    earlyPositions: str
    elements: Required[int]
    expanded: Required[int]
    failures: int
    finished: Required[int]
    held: bool
    running: Required[int]
    unsuccessful: Required[int]
    unsuccessfulIndices: str
    used: Used
    waiting: Required[int]


class Task(TypedDict, total=False):
    array: ArrayCounts
    attempt: Attempt
    attempts: Required[int]
    earlierAttempts: list[Attempt]
    endedAtMs: int
    exitCode: int
    expectedStartMs: int
    held: bool
    heldBy: str
    history: Required[list[HistoryEntry]]
    holdCause: Literal["repeat", "restore"]
    killedAfterSeconds: float
    killRequested: bool
    memoryKill: str
    message: str
    name: Required[str]
    notification: Notification
    number: Required[int]
    owner: Required[str]
    payload: Payload
    reason: str
    redacted: bool
    request: Required[dict[str, Any]]
    signal: str
    state: Required[State]
    submittedAtMs: Required[int]
    taskId: Required[str]
    traceparent: str
    tracestate: str


class Result(TypedDict, total=False):
    array: ArrayCounts
    attempts: Required[int]
    endedAtMs: int
    error: ErrorEntry
    exitCode: int
    labels: dict[str, str]
    memoryKill: str
    message: str
    name: Required[str]
    number: Required[int]
    omitted: list[Literal["error", "labels", "report", "result"]]
    reason: str
    redacted: bool
    report: str
    reportAltered: bool
    reportTruncated: bool
    result: Any
    signal: str
    state: Required[State]
    taskId: Required[str]


class End(TypedDict, total=False):
    agentId: str
    atMs: Required[int]
    attemptId: str
    error: ErrorEntry
    exitCode: int
    healthy: bool
    killedAfterSeconds: float
    labels: dict[str, str]
    memoryKill: str
    message: str
    name: Required[str]
    number: int
    omitted: list[Literal["error", "labels", "report", "result"]]
    position: Required[str]
    ready: bool
    reason: str
    report: str
    reportAltered: bool
    reportTruncated: bool
    result: Any
    revocable: bool
    signal: str
    state: Required[State]
    taskId: Required[str]
    traceparent: str
    tracestate: str
    used: Used
