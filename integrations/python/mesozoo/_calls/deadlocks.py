"""Finds out when calls wait for resources that only tasks which wait for such calls could free.

A process inside a task labels its calls with that task, their *parent*. A running task is *stuck*
if it has calls, and each of them waits or is stuck too. A submitted command gets the label
only while the process waits for it, because it may well outlast its submitter.
"""

import asyncio
import math
import os
import time
from collections import defaultdict
from contextlib import suppress
from typing import Any, Self

from .._connection.requester import Requester
from .._errors import MesozooError

PARENT_LABEL = "mesozoo.python.parent"
PROBLEM = (
    "cannot start, because tasks that wait for their own calls hold the resources: give the outer"
    " pool or array a lower max_workers, or use a ProcessPoolExecutor inside the call"
)

_INTERVAL_SECONDS = 3
# Without proof, a framework or a service may still release something.
_UNPROVEN_SECONDS = 30
_WAITING_STATES = ["TASK_BLOCKED", "TASK_QUEUED"]
_ACTIVE_STATES = ["TASK_STAGING", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING"]
_FIELDS = ["state", "array", "attempt", "request.resources", "request.labels"]
_SHORTAGES = ("resources", "quota")
_RESOURCES = ("cpus", "mem", "gpus")
# Sums of fractions of a cpu are not exact.
_TOLERANCE = 1e-6


def get_parent() -> str | None:
    return os.environ.get("MESOZOO_TASK_ID")


class DeadlockDetector:
    def __init__(self, cluster: Requester) -> None:
        self._cluster = cluster
        self._parent = get_parent()
        self._due = time.monotonic() + _INTERVAL_SECONDS
        self._suspected_at = math.inf

    async def check(self, task_id: str) -> bool:
        """For a task of ours that waits. May be called at any rate."""
        if self._parent is None or time.monotonic() < self._due:
            return False
        seconds = None
        with suppress(MesozooError):
            seconds = await self._look(task_id)
        # The lists are not one snapshot, so one look never decides.
        now = time.monotonic()
        self._due = now + _INTERVAL_SECONDS
        self._suspected_at = math.inf if seconds is None else min(self._suspected_at, now)
        return seconds is not None and now >= self._suspected_at + seconds

    async def _look(self, task_id: str) -> float | None:
        """Returns how long the present state must last to be a deadlock, or None if it is none."""
        reason = await self._ask("task.explain", {"taskId": task_id})
        if reason.get("waitingFor") not in _SHORTAGES or reason.get("tooLarge"):
            return None
        tasks = await self._list({"states": _WAITING_STATES + _ACTIVE_STATES})
        running: dict[str, dict[str, Any]] = {}
        # By parent: the running tasks and elements of its calls, if it has any calls.
        children: dict[str, list[str]] = defaultdict(list)
        queued: dict[str, list[Any]] = defaultdict(list)
        for task in tasks:
            leaves = [task] if task["state"] in _ACTIVE_STATES else []
            if "array" in task:
                leaves = await self._list({"array": task["taskId"], "states": _ACTIVE_STATES})
            running.update((leaf["taskId"], {**task, **leaf}) for leaf in leaves)
            if parent := task.get("request", {}).get("labels", {}).get(PARENT_LABEL):
                children[parent] += [leaf["taskId"] for leaf in leaves]
                if task["state"] == "TASK_QUEUED" or task["taskId"] == task_id:
                    queued[parent].append(task)
        stuck = find_stuck({one: children[one] for one in running if one in children})
        if self._parent not in stuck or not queued[self._parent]:
            return None
        agents = (await self._ask("cluster.agents", {}))["agents"]
        if self._parent in find_deadlocked(children, queued, running, agents):
            return _INTERVAL_SECONDS
        return _UNPROVEN_SECONDS if len(stuck) == len(running) > 1 else None

    async def _list(self, filters: dict[str, Any]) -> list[dict[str, Any]]:
        request, tasks = {**filters, "fields": _FIELDS, "limit": 500}, list[dict[str, Any]]()
        while True:
            page = await self._ask("task.list", request)
            tasks += page["tasks"]
            if not page["more"] or not page["tasks"]:
                return tasks
            request["after"] = tasks[-1]["taskId"]

    async def _ask(self, subject: str, request: dict[str, Any]) -> dict[str, Any]:
        return await self._cluster.request(subject, request, idempotent=True, retry_seconds=0)


class WaitGuard(DeadlockDetector):
    """Lasts as long as one wait for tasks."""

    def __init__(self, cluster: Requester) -> None:
        super().__init__(cluster)
        self._labelled: set[str] = set()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        for task_id in self._labelled:
            with suppress(MesozooError, TimeoutError):
                async with asyncio.timeout(_INTERVAL_SECONDS):
                    await self._label(task_id, "")

    async def require_progress(self, task_id: str) -> None:
        """Raises DEADLOCK. May be called at any rate."""
        if await self.check(task_id):
            remedy = "run fewer such tasks at once, or use depends_on instead of waiting"
            problem = "cannot start, because tasks that wait for other tasks hold the resources"
            raise MesozooError("DEADLOCK", f"task {task_id} {problem}: {remedy}")

    async def _look(self, task_id: str) -> float | None:
        reason = await self._ask("task.explain", {"taskId": task_id})
        while reason.get("waitingFor") == "dependencies":
            if not (first := await self._find_needed(reason)):
                return None
            reason = await self._ask("task.explain", {"taskId": first})
        if reason.get("waitingFor") not in _SHORTAGES:
            return None
        if (task_id := reason["taskId"]) not in self._labelled:
            self._labelled.add(task_id)
            await self._label(task_id, self._parent or "")
        return await super()._look(task_id)

    async def _label(self, task_id: str, parent: str) -> None:
        changes = {"labels": {PARENT_LABEL: parent}}
        await self._ask("task.change", {"taskId": task_id, "changes": changes})

    async def _find_needed(self, reason: dict[str, Any]) -> str | None:
        """Returns a waiting dependency, without which the task cannot start."""
        task = await self._ask("task.get", {"taskId": reason["taskId"]})
        waiting = [one for one in reason.get("dependencies", ()) if one["state"] in _WAITING_STATES]
        return waiting[0]["taskId"] if waiting and not task["request"].get("dependsOnAny") else None


def find_stuck(children: dict[str, list[str]]) -> set[str]:
    stuck: set[str] = set()
    while more := {one for one in children.keys() - stuck if stuck.issuperset(children[one])}:
        stuck |= more
    return stuck


def find_deadlocked(
    children: dict[str, list[str]],
    queued: dict[str, list[Any]],
    running: dict[str, Any],
    agents: list[Any],
) -> set[str]:
    """A stuck task goes on if one of its queued calls will find room, and then frees its own."""
    stuck = running.keys() & children.keys()
    while True:
        stuck = find_stuck({one: children[one] for one in stuck})
        held = [running[one] for one in stuck]
        freed = {
            one
            for one in stuck
            if any(has_room(call, agents, held) for call in queued.get(one, ()))
        }
        if not freed:
            return stuck
        stuck -= freed


def has_room(task: Any, agents: list[Any], stuck: list[Any]) -> bool:
    """Whether some agent could run the task once everything but the stuck tasks has ended."""

    def get_amount(one: Any, resource: str) -> float:
        held = one.get("attempt", {}).get("resources") if one is not task else None
        resources = held or one.get("request", {}).get("resources", {})
        # A request without cpus gets one.
        return float(resources.get(resource, 1 if resource == "cpus" else 0))

    def fits(agent: Any, resource: str) -> bool:
        here = [one for one in stuck if one.get("attempt", {}).get("agentId") == agent["agentId"]]
        needed = sum(get_amount(one, resource) for one in (task, *here))
        return bool(needed <= agent["total"].get(resource, 0) + _TOLERANCE)

    return any(all(fits(agent, resource) for resource in _RESOURCES) for agent in agents)
