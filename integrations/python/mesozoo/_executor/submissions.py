"""The tasks and arrays that an executor waits for, and its limit on the calls that run at once."""

import asyncio
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from .._calls.futures import CallFuture


@dataclass(eq=False)
class Submission:
    """A task or an array."""

    task_id: str
    # False if it was fetched. Its calls are then killed only if their own futures are cancelled.
    is_own: bool
    # Whether a call whose result is lost may run again.
    may_rerun: bool
    # The directory of packs to remove when all futures are done.
    calls_file: str | None
    # By task id: the futures whose tasks have not ended.
    pending: dict[str, CallFuture[Any]]
    # The futures that are not done. Their calls may have to run again.
    unsettled: set[CallFuture[Any]]
    # The ids of the cancelled futures whose tasks have yet to be killed.
    cancelled: list[str] = field(default_factory=list[str])
    # With `max_workers`: how many of its calls may run at once. With none, it is held.
    slots: int = 0
    # Keeps the changes of that number in order.
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)

    @property
    def used_slots(self) -> int:
        return min(self.slots, len(self.pending))


class Throttle:
    """Shares `max_workers` among the submissions, oldest first. The cluster applies each share."""

    def __init__(self, max_workers: int) -> None:
        self.max_workers = max_workers
        self._running: list[Submission] = []
        # Those that could use more slots. Only the first may have some.
        self._waiting: deque[Submission] = deque()

    def count_free_slots(self) -> int:
        self._running = [one for one in self._running if one.pending]
        return self.max_workers - sum(one.used_slots for one in self._running)

    def add(self, submission: Submission) -> None:
        self._waiting.append(submission)
        if submission.slots > 0:
            self._running.append(submission)

    def distribute(self) -> Iterator[tuple[Submission, bool]]:
        """Yields each submission that gets more slots, and whether it was held."""
        free = self.count_free_slots()
        while self._waiting:
            first = self._waiting[0]
            if added := min(free, len(first.pending) - first.used_slots):
                if was_held := first.slots == 0:
                    self._running.append(first)
                first.slots += added
                free -= added
                yield first, was_held
            if first.slots < len(first.pending):
                return
            self._waiting.popleft()
