"""Says why a task has not started, for someone who has been waiting for it."""

import asyncio
import logging
import time
from contextlib import suppress

from ._connection.requester import Requester
from ._errors import MesozooError
from ._types.replies import Result, Task

_INTERVAL_SECONDS = 5
_REPLY_SECONDS = 2


def has_ended(task: Result | Task) -> bool:
    final = ("TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_ERROR", "TASK_LOST")
    return task["state"] in final


async def explain_wait(requester: Requester, task_id: str) -> tuple[str, str] | None:
    """Returns what the task waits for and a sentence, or None if it runs or nothing answers."""
    request = {"taskId": task_id}
    with suppress(MesozooError, TimeoutError):
        async with asyncio.timeout(_REPLY_SECONDS):
            task = await requester.request("task.get", request, idempotent=True)
            if task.get("array", {}).get("running"):
                return None
            reply = await requester.request("task.explain", request, idempotent=True)
        if (cause := reply.get("waitingFor", "end")) != "end":
            sentences = "; ".join(filter(None, [reply["summary"], reply.get("remedy")]))
            return cause, f"task {task['number']} ({task['name']}) waits: {sentences}"
    return None


class WaitReporter:
    """Logs the cause of a wait once it has lasted, and again when it changes."""

    def __init__(self, requester: Requester) -> None:
        self._requester = requester
        self._due = time.monotonic() + _INTERVAL_SECONDS
        self._cause: str | None = None

    async def check(self, task_id: str) -> None:
        """May be called at any rate."""
        if time.monotonic() < self._due:
            return
        self._due = time.monotonic() + _INTERVAL_SECONDS
        found = await explain_wait(self._requester, task_id)
        if found and found[0] != self._cause:
            self._cause, sentence = found
            logging.getLogger("mesozoo").warning("mesozoo: %s", sentence)
