"""The requests with which an executor cancels calls. They outlast an outage, as the calls do."""

import logging

from .._cluster import Cluster
from .._errors import MesozooError
from .submissions import Submission

WAITING_STATES = ("TASK_BLOCKED", "TASK_QUEUED")
_INDICES_PER_KILL = 1000
_TASKS_PER_PAGE = 500


async def kill_cancelled(cluster: Cluster, submission: Submission) -> None:
    """Kills the tasks of `submission.cancelled`, including those that are added meanwhile."""
    array = submission.task_id
    while submission.cancelled:
        is_whole = not submission.unsettled
        ids = submission.cancelled[: None if is_whole else _INDICES_PER_KILL]
        # The others are no array, or have run again under an id of their own.
        indices = [one.rpartition("_")[2] for one in ids if one.startswith(f"{array}_")]
        if indices:
            await kill(cluster, array, None if is_whole else ",".join(indices))
        for one in ids:
            if not one.startswith(f"{array}_"):
                await kill(cluster, one)
        del submission.cancelled[: len(ids)]


async def kill(cluster: Cluster, task_id: str, elements: str | None = None) -> None:
    try:
        await cluster._poll("task.kill", {"taskId": task_id, "elements": elements})
    except MesozooError as error:
        if error.code != "TASK_ENDED":
            logging.getLogger("mesozoo").warning("mesozoo: cannot cancel %s: %s", task_id, error)


async def list_started(cluster: Cluster, submission: Submission) -> set[str]:
    """Returns the ids of the task or the elements that no longer wait."""
    task = await cluster._poll("task.get", {"taskId": submission.task_id})
    tasks = [task]
    request = {"array": submission.task_id, "fields": ["state"], "limit": _TASKS_PER_PAGE}
    has_more = "array" in task
    while has_more:
        after = None if tasks[-1] is task else tasks[-1]["taskId"]
        page = await cluster._poll("task.list", {**request, "after": after})
        tasks += page["tasks"]
        has_more = page["more"] and page["tasks"]
    return {one["taskId"] for one in tasks if one["state"] not in WAITING_STATES}
