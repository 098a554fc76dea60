"""Stores the pickles of an executor's submission in a *pack*, which ../_host/task.py reads.

A small pack goes into the request. A larger one goes into a shared directory, or else to a host
(uploads.py). A blob that an earlier pack has is not written again: the submission's directory gets
a hard link to that pack, or its task depends on that upload too.
"""

import marshal
import os
import re
import secrets
import shutil
import tempfile
import weakref
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import IO, Any

from .._calls.blobs import Blob, RecentBlobs
from .._calls.pickling import Pickled
from .._calls.state import StateSender
from .._calls.template import Template
from .._environment import resolve_directory
from .._errors import refuse_argument

# A request passes through the quorum, and every element of an array receives all its files.
_INLINE_BYTES = 64 * 1024
# Without a shared directory a pack may fill the request: `limits.submissionBytes` in base64, less
# the other fields. The rest is for the records' own bytes.
_INLINE_BYTES_MAX = 330 * 1024
# Vector instructions are fastest on arrays with this alignment.
_ALIGNMENT_BYTES = 64
_NAME = re.compile(r"mesozoo-calls-[0-9a-f]{32}")


class Pack:
    def __init__(self, scratch: str | None) -> None:
        self.name = f"mesozoo-calls-{secrets.token_hex(16)}"
        self.chunk_count = 0
        self.size = 0
        # The content, if it goes into the request.
        self.inline: bytes | None = b""
        # The content, until it has been uploaded.
        self.content: IO[bytes] | None = None
        # The task whose artifact this pack is.
        self.task_id: str | None = None
        # Has this pack and links to the earlier ones, unless there is nothing to put there.
        self.directory: str | None = None
        # The latest link to this pack.
        self.path: str | None = None
        self.earlier: set[Pack] = set()
        # By blob: its offset here.
        self.offsets = weakref.WeakKeyDictionary[Blob, int]()
        self._scratch = scratch
        self._file: IO[bytes] | None = None
        self._parts: list[bytes] = []

    def list_uploads(self) -> list[str]:
        return [pack.task_id for pack in (self, *self.earlier) if pack.task_id]

    def append(self, data: bytes) -> int:
        """Returns the offset."""
        offset, self.size = self.size, self.size + len(data)
        self._parts.append(data)
        if self.size > (_INLINE_BYTES if self._scratch else _INLINE_BYTES_MAX):
            self._file = self._file or self._create_file()
            self._file.writelines(self._parts)
            self._parts.clear()
        return offset

    def refer_to(self, earlier: Pack) -> bool:
        """Returns false if that pack is gone."""
        if earlier not in self.earlier and earlier.task_id is None:
            if earlier.path is None:
                return False
            try:
                os.link(earlier.path, path := os.path.join(self._create_directory(), earlier.name))
            except OSError:
                return False
            earlier.path = path
        self.earlier.add(earlier)
        return True

    def finish(self) -> None:
        if self._file is None:
            self.inline = b"".join(self._parts)
            return
        self.inline = None
        self._file.flush()
        if self._scratch:
            os.fsync(self._file.fileno())
            self._file.close()
        else:
            self.content = self._file

    def discard(self) -> None:
        if self._file:
            with suppress(OSError):
                self._file.close()
        remove_packs(self.directory)

    def _create_file(self) -> IO[bytes]:
        if self._scratch is None:
            return tempfile.TemporaryFile()
        self.path = os.path.join(self._create_directory(), self.name)
        return open(self.path, "xb", opener=partial(os.open, mode=0o600))

    def _create_directory(self) -> str:
        if self.directory is None:
            self.directory = os.path.join(str(self._scratch), self.name)
            os.mkdir(self.directory, 0o700)
        return self.directory


class PackStore:
    def __init__(self, template: Template) -> None:
        self.recent = RecentBlobs()
        self._template = template
        self._stored = weakref.WeakKeyDictionary[Blob, Pack]()

    def write(
        self, head: Pickled, chunks: Iterable[Sequence[Pickled]], states: StateSender
    ) -> Pack:
        pack = Pack(self._find_scratch())
        offsets: list[int] = []
        imports, roots = head.imports, {id(root): root for root in head.roots}
        try:
            for chunk in chunks:
                imports = imports.union(*(call.imports for call in chunk))
                roots.update((id(root), root) for call in chunk for root in call.roots)
                blobs = [blob for call in chunk for blob in call.blobs]
                offsets.append(self._append(pack, [call.wire for call in chunk], blobs))
                self.recent.keep([*head.blobs, *blobs])
            state, blobs_of_state, snapshot = states.take(roots.values(), imports)
            record = (head.wire, state, snapshot and snapshot.name)
            blobs = [*head.blobs, *blobs_of_state, *filter(None, [snapshot])]
            offsets.insert(0, self._append(pack, record, blobs))
            pack.append(b"".join(offset.to_bytes(8, "big") for offset in offsets))
            pack.chunk_count = len(offsets) - 1
            pack.finish()
            if pack.content and self._template.fields.get("dependsOnAny"):
                problem = "with depends_on_any, large arguments need a shared directory"
                raise refuse_argument("scratch", f"{problem}; name one with scratch=...")
        except BaseException:
            pack.discard()
            raise
        return pack

    def offer(self, pack: Pack) -> None:
        """Lets later submissions use the blobs of one that the cluster has accepted."""
        if pack.inline is None:
            self._stored.update(dict.fromkeys(pack.offsets, pack))
        pack.earlier.clear()

    def _append(self, pack: Pack, record: Any, blobs: Iterable[Blob]) -> int:
        places = {blob.name: self._place(pack, blob) for blob in blobs}
        return pack.append(marshal.dumps((record, places)))

    def _place(self, pack: Pack, blob: Blob) -> tuple[str, int, int]:
        if blob not in pack.offsets:
            if (earlier := self._stored.get(blob)) and pack.refer_to(earlier):
                return earlier.name, earlier.offsets[blob], len(blob.data)
            pack.append(bytes(-pack.size % _ALIGNMENT_BYTES))
            pack.offsets[blob] = pack.append(blob.data)
        return pack.name, pack.offsets[blob], len(blob.data)

    def _find_scratch(self) -> str | None:
        template = self._template
        if template.scratch or not template.here:
            return template.scratch
        directory = resolve_directory(template.fields.get("cwd", ""))
        return directory if os.access(directory, os.W_OK) else None


def remove_packs(path: str | None) -> None:
    """The path may come from a label, which can be changed, so its name is checked."""
    if path is not None and _NAME.fullmatch(os.path.basename(path)):
        shutil.rmtree(path, ignore_errors=True)
