"""Runs the call, or the chunk of calls, of one task of an `Executor`.

Its *pack* has blobs and records, and ends with the offset of each record in eight bytes. The first
record is the function's, and each further one a chunk's. A record has the places of its blobs,
which may be in the packs of earlier submissions.
"""

import binascii
import marshal
import os

from .importer import SnapshotImporter
from .loading import Loader
from .report import EXIT_UNUSABLE_HOST, refuse, write_report
from .running import CallRunner
from .state import StateReceiver

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

# Larger results stay on this host until they are fetched. A report passes through the quorum.
_REPORT_BYTES_MAX = 12 * 1024
_EXIT_RAISED = 1


def run_task(sandbox: str, settings: dict[str, Any]) -> int:
    index = int(os.environ["MESOZOO_INDEX"]) if settings["isArray"] else 0
    try:
        path = _find_pack(sandbox, settings, settings["pack"])
        (head, state, snapshot), places = _read_record(path, settings["count"], -1)
        chunk, further_places = _read_record(path, settings["count"], index)
        places.update(further_places)
        paths = {pack: _find_pack(sandbox, settings, pack) for pack, *_ in places.values()}
    except FileNotFoundError as error:
        problem = f"cannot find its arguments in {error.filename} on {os.uname().nodename}"
        remedy = (
            "the hosts must share that directory, and a call that has ended must be submitted anew"
        )
        return refuse(sandbox, f"{problem}: {remedy}", kind="arguments")
    loader = Loader(lambda name: (paths[places[name][0]], places[name][1], places[name][2]))
    SnapshotImporter().use(None if snapshot is None else loader.read(snapshot))
    exit_code = EXIT_UNUSABLE_HOST

    def run_chunk() -> list[object]:
        nonlocal exit_code
        (receiver := StateReceiver(loader)).apply(state)
        function, initializer, initargs = loader.load(head)
        exit_code = _EXIT_RAISED
        if initializer is not None:
            receiver.initialize(initializer, initargs)
        receiver.require_variables()
        return [function(*args, **kwargs) for args, kwargs in map(loader.load_call, chunk)]

    has_raised, pieces, notes = CallRunner(settings["showsOutput"], True).run(run_chunk)
    _store(sandbox, "exception" if has_raised else "value", b"".join(pieces), notes)
    return exit_code if has_raised else 0


def _find_pack(sandbox: str, settings: dict[str, Any], name: str) -> str:
    """A pack is in the request, in the shared directory, or among an upload's artifacts."""
    if os.path.exists(path := os.path.join(sandbox, name)):
        return path
    path = os.path.join(settings["directory"] or f"{os.getenv('MESOZOO_INPUTS')}/{name}", name)
    os.stat(path)
    return path


def _read_record(path: str, count: int, index: int) -> Any:
    with open(path, "rb") as file:
        file.seek(8 * (index - count), os.SEEK_END)
        file.seek(int.from_bytes(file.read(8), "big"))
        return marshal.load(file)


def _store(sandbox: str, kind: str, pickled: bytes, notes: bytes) -> None:
    fields = {"kind": kind, "notesBytes": len(notes)}
    if len(pickled) + len(notes) <= _REPORT_BYTES_MAX:
        write_report(sandbox, **fields, base64=binascii.b2a_base64(pickled + notes).decode())
        return
    import zlib

    # The agent looks for the name in the working directory first, so no file there may have it.
    name = f"result-{os.urandom(16).hex()}"
    with open(os.path.join(sandbox, name), "wb") as file:
        file.writelines([pickled, notes])
        file.flush()
        os.fsync(file.fileno())
    write_report(sandbox, **fields, file=name, crc32=zlib.crc32(notes, zlib.crc32(pickled)))
