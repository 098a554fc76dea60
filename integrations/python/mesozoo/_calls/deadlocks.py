"""Finds out when calls wait for resources that only tasks which wait for such calls could free.

A process inside a task labels its calls with that task, their *parent*. A running task is *stuck*
if it has calls, and each of them waits or is stuck too.
"""

import math
import os
import time
from collections import defaultdict
from contextlib import suppress
from typing import Any

from .._cluster import Cluster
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
_RESOURCES = ("cpus", "mem", "gpus")
# Sums of fractions of a cpu are not exact.
_TOLERANCE = 1e-6


def get_parent() -> str | None:
    return os.environ.get("MESOZOO_TASK_ID")


class DeadlockDetector:
    def __init__(self, cluster: Cluster) -> None:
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
        if reason.get("waitingFor") not in ("resources", "quota") or reason.get("tooLarge"):
            return None
        tasks = await self._list({"states": _WAITING_STATES + _ACTIVE_STATES})
        running: dict[str, dict[str, Any]] = {}
        # By parent: the running tasks and elements of its calls, if it has any calls.
        children: dict[str, list[str]] = defaultdict(list)
        for task in tasks:
            leaves = [task] if task["state"] in _ACTIVE_STATES else []
            if "array" in task:
                leaves = await self._list({"array": task["taskId"], "states": _ACTIVE_STATES})
            running.update((leaf["taskId"], {**task, **leaf}) for leaf in leaves)
            if parent := task.get("request", {}).get("labels", {}).get(PARENT_LABEL):
                children[parent] += [leaf["taskId"] for leaf in leaves]
        stuck = find_stuck({one: children[one] for one in running if one in children})
        ours = [task for task in tasks if task["taskId"] == task_id]
        if self._parent not in stuck or not ours:
            return None
        agents = (await self._ask("cluster.agents", {}))["agents"]
        if not has_room(ours[0], agents, [running[one] for one in stuck]):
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


def find_stuck(children: dict[str, list[str]]) -> set[str]:
    stuck: set[str] = set()
    while more := {one for one in children.keys() - stuck if stuck.issuperset(children[one])}:
        stuck |= more
    return stuck


def has_room(task: Any, agents: list[Any], stuck: list[Any]) -> bool:
    """Whether some agent could run the task once everything but the stuck tasks has ended."""

    def get_amount(one: Any, resource: str) -> float:
        held = one.get("attempt", {}).get("resources") if one is not task else None
        return float((held or one.get("request", {}).get("resources", {})).get(resource, 0))

    def fits(agent: Any, resource: str) -> bool:
        here = [one for one in stuck if one.get("attempt", {}).get("agentId") == agent["agentId"]]
        needed = sum(get_amount(one, resource) for one in (task, *here))
        return bool(needed <= agent["total"].get(resource, 0) + _TOLERANCE)

    return any(all(fits(agent, resource) for resource in _RESOURCES) for agent in agents)
