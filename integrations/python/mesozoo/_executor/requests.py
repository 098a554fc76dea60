"""Builds the task request for a function's calls."""

import base64
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from .._calls import pickling
from .._calls.state import StateSender
from .._calls.template import Template, name_function
from .packs import Pack, PackStore

# The calls that one task makes.
Chunk = Sequence[pickling.Pickled]

# By these labels, another process finds what it needs to fetch the results.
VALUES_LABEL = "mesozoo.python.values"
CHUNKSIZE_LABEL = "mesozoo.python.chunksize"
CALLS_FILE_LABEL = "mesozoo.python.callsFile"
# Set if the task has started with fewer slots than this, or held, because other calls had them.
MAX_WORKERS_LABEL = "mesozoo.python.maxWorkers"


def build_request(
    template: Template,
    packs: PackStore,
    states: StateSender,
    function: Callable[..., object],
    chunks: Iterable[Chunk],
    count: int,
    chunksize: int | None,
) -> tuple[dict[str, Any], Pack]:
    """`chunksize` is None for a single call, which is no array. May create a directory of packs.

    Raises pickle's errors.
    """
    # In one pickle, the initializer and the function share the objects that both refer to.
    head = pickling.dump([function, template.initializer, template.initargs], states.style)
    pack = packs.write(head, chunks, states)
    settings = {
        "isWorker": False,
        "isArray": chunksize is not None,
        "count": pack.chunk_count,
        "pack": pack.name,
        "directory": pack.directory,
    }
    request = template.build_request(name_function(function), settings, bool(states.style.script))
    request["labels"] = {
        **request.get("labels", {}),
        VALUES_LABEL: str(count),
        CHUNKSIZE_LABEL: str(chunksize or 1),
        **({CALLS_FILE_LABEL: pack.directory} if pack.directory else {}),
    }
    if pack.inline is not None:
        encoded = base64.b64encode(pack.inline).decode()
        request["files"].append({"path": pack.name, "dataBase64": encoded})
    if chunksize is not None:
        request["array"] = {"indices": f"0-{pack.chunk_count - 1}"}
    return request, pack


def limit_request(request: dict[str, Any], slots: int, slots_max: int) -> dict[str, Any]:
    """Lets only `slots` of the calls run at once. It may get up to `slots_max` later."""
    if "array" in request:
        request = {**request, "array": {**request["array"], "atOnce": max(1, slots)}}
    if slots == slots_max:
        return request
    labels = {**request["labels"], MAX_WORKERS_LABEL: str(slots_max)}
    return {**request, "held": slots == 0, "labels": labels}
