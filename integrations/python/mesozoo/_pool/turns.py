"""Decides when a pool's workers give up their resources because others wait.

Only the cluster's policy knows who should run next. So the workers end after a *turn*, and their
successors queue behind those who wait. If that helps nobody, as when the others have their share
already or wait for a quota, the turns grow until somebody new waits.
"""

import math
import time
from collections import deque
from typing import Any

from .._cluster import Cluster

# Marks the tasks of workers.
WORKER_LABEL = "mesozoo.python.worker"

_FIRST_TURN_SECONDS = 1.5
_TURN_SECONDS_MAX = 60
_ROLES_PER_PAGE = 500


class Turns:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        # Of the last few looks, because a worker that starts makes the count dip for a moment.
        self._counts = deque[int](maxlen=6)
        self._newest_number = 0
        self._ended = -math.inf
        self._seconds = _FIRST_TURN_SECONDS

    async def count_requests(self) -> int:
        """Returns the number of requests for resources that wait in the whole cluster."""
        roles: list[dict[str, Any]] = []
        has_more = True
        while has_more:
            request = {"limit": _ROLES_PER_PAGE, "after": roles[-1]["role"] if roles else None}
            page = await self._ask("role.list", request)
            roles += page["roles"]
            has_more = page["more"] and page["roles"]
        # A role's figures include those of its descendants.
        return sum(role["waiting"] for role in roles if "/" not in role["role"])

    async def is_over(self, waiting_count: int, started: float) -> bool:
        """`waiting_count` is that of the others' requests, and `started` is the turn's start."""
        has_grown = waiting_count > max(self._counts, default=0)
        self._counts.append(waiting_count)
        if waiting_count <= 0:
            return False
        newest = await self._find_newest_task()
        if has_grown or newest > self._newest_number:
            self._seconds, self._ended = _FIRST_TURN_SECONDS, -math.inf
        self._newest_number = max(newest, self._newest_number)
        if time.monotonic() < max(started, self._ended) + self._seconds:
            return False
        self._seconds, self._ended = min(_TURN_SECONDS_MAX, self._seconds * 2), time.monotonic()
        overview = await self._ask("cluster.overview", {})
        return waiting_count > sum(int(one["count"]) for one in overview["unschedulable"])

    async def _find_newest_task(self) -> int:
        """Returns the number of a queued task. Workers queue after each turn, and do not count."""
        fields = ["number", f"request.labels.{WORKER_LABEL}"]
        request = {"states": ["TASK_QUEUED"], "order": "newest", "limit": 100, "fields": fields}
        tasks = (await self._ask("task.list", request))["tasks"]
        others = [one for one in tasks if not one.get("request", {}).get("labels")]
        return int(others[0]["number"]) if others else 0

    async def _ask(self, subject: str, request: dict[str, Any]) -> dict[str, Any]:
        return await self._cluster.request(subject, request, idempotent=True, retry_seconds=0)
