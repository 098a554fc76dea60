"""Brings a large pack to the cluster without a shared directory.

A small task receives it on its stdin, and keeps it as an artifact. The calls depend on that task,
so their agents fetch the pack from its agent, also after this process has gone.
"""

import asyncio
import logging
import os
from typing import cast

from .._attachment import Attachment, create_pauses
from .._calls.template import Template
from .._cluster import Cluster
from .._errors import MesozooError
from .._types.replies import Task
from .._waits import has_ended
from .cancellation import kill
from .packs import Pack

# The task fails if no bytes arrive for this long, as when this process was killed.
_SILENT_SECONDS = 60
_INHERITED_FIELDS = ("queue", "priority", "constraints", "user")
_READ_BYTES = 1024 * 1024
# `head` alone would wait for ever. The background process takes stdin through descriptor 3.
_RECEIVE = """exec 3<&0
head -c {size} <&3 >{name} & reader=$!
(
  before=0
  while sleep {seconds}; now=$(wc -c <{name}); [ "$now" != "$before" ]; do before=$now; done
  echo "the submitting process has stopped sending" >&2
  kill $reader
) &
wait $reader && [ "$(wc -c <{name})" = {size} ]"""


async def start_upload(cluster: Cluster, template: Template, pack: Pack) -> str:
    """Returns the id of the task that receives the pack."""
    request = {
        **{name: template.fields[name] for name in _INHERITED_FIELDS if name in template.fields},
        "name": pack.name,
        "command": _RECEIVE.format(name=pack.name, size=pack.size, seconds=_SILENT_SECONDS),
        "stdin": "stream",
        "artifacts": [pack.name],
        "resources": {"cpus": 0.01},
    }
    return str((await cluster._submit(request, False))["taskId"])


async def upload(cluster: Cluster, pack: Pack) -> None:
    """Sends the pack to each attempt of its task, until that has ended."""
    task_id, content = pack.task_id, pack.content
    assert task_id and content
    is_sent = False
    try:
        for seconds in create_pauses():
            task = cast(Task, await cluster._poll("task.get", {"taskId": task_id}))
            if has_ended(task):
                is_sent = task["state"] == "TASK_FINISHED"
                return
            is_running = task["state"] == "TASK_RUNNING"
            if is_running and (attachment := await Attachment.open(cluster, task_id)):
                async with attachment:
                    is_sent = await _send(attachment, content.fileno(), pack.size)
            await asyncio.sleep(seconds)
    except MesozooError as error:
        logging.getLogger("mesozoo").warning("mesozoo: cannot send large arguments: %s", error)
    finally:
        content.close()
        pack.content = None
        if not is_sent:
            # Its calls fail with it. Later submissions send their blobs anew.
            pack.task_id = None
            await kill(cluster, task_id)


async def _send(attachment: Attachment, descriptor: int, size: int) -> bool:
    """Returns whether the agent has all bytes."""
    channel = attachment.open_input()
    # An earlier attachment may have delivered a part.
    offset = await channel.wait_for_room()
    while offset is not None and offset < size:
        channel.write([await asyncio.to_thread(os.pread, descriptor, _READ_BYTES, offset)])
        offset = await channel.wait_for_room()
    await channel.drain()
    return not channel.is_closed
