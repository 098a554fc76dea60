"""Reads a local directory as a source. Only hashes stay in memory, so an upload reads again."""

import os
import stat
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache
from pathlib import Path
from typing import BinaryIO

from .._errors import MesozooError
from .._types.limits import SOURCE_BYTES, SOURCE_CHUNK_BYTES, SOURCE_FILES
from .listing import IGNORE_FILE, list_source
from .objects import Directory, File, Link, encode_chunk, encode_directory, hash_object

# A second write within one tick of the file system's clock leaves the times as they are. So a
# file that has just changed is not remembered.
_SETTLED_AFTER_SECONDS = 3
_NAMES_SHOWN = 5
# A file may have been replaced by a link, or by a pipe that would block.
_OPEN_FLAGS = getattr(os, "O_NOFOLLOW", 0) | getattr(os, "O_NONBLOCK", 0)

Stamp = tuple[int, int, int, int]


class FileChangedError(Exception):
    """The file that the argument names is not as it was. Another snapshot may succeed."""


class Snapshot:
    """Raises FileChangedError, PAYLOAD_TOO_LARGE, OSError or ValueError."""

    def __init__(self, directory: str) -> None:
        self._root = Path(directory).resolve()
        if not self._root.is_dir():
            raise ValueError("there is no such directory")
        settled_before = time.time() - _SETTLED_AFTER_SECONDS
        top = Directory(0)
        self._directories: dict[str, Directory | None] = {"": top}
        # By the hash of a chunk: its file and its index there.
        self._places: dict[bytes, tuple[str, int]] = {}
        for path, found in self._inspect_paths().items():
            if stat.S_ISLNK(found.st_mode):
                self._add(path, Link(_encode(os.readlink(self._root / path))))
                continue
            is_settled = max(found.st_mtime, found.st_ctime) < settled_before
            read = _hash_settled_file if is_settled else _hash_file
            hashes = read(self._root, path, _to_stamp(found))
            self._places.update((one, (path, index)) for index, one in enumerate(hashes))
            self._add(path, File(found.st_mode & 0o777, found.st_size, hashes))
        # All objects except the chunks, by their hashes.
        self.objects: dict[bytes, bytes] = {}
        self.id = encode_directory(top, self.objects).hex()

    def read(self, name: bytes) -> bytes:
        """Returns the object with this hash. Raises FileChangedError."""
        if name in self.objects:
            return self.objects[name]
        path, index = self._places[name]
        with _open_file(self._root, path) as file:
            file.seek(index * SOURCE_CHUNK_BYTES)
            chunk = encode_chunk(file.read(SOURCE_CHUNK_BYTES))
        if hash_object(chunk) == name:
            return chunk
        _hash_settled_file.cache_clear()
        raise FileChangedError(path)

    def _inspect_paths(self) -> dict[str, os.stat_result]:
        files: dict[str, os.stat_result] = {}
        for path in list_source(self._root):
            found = self._inspect(path)
            if found and (stat.S_ISREG(found.st_mode) or stat.S_ISLNK(found.st_mode)):
                files[path] = found
            if len(files) > SOURCE_FILES:
                counts = Counter(one[: one.find("/") + 1] or "./" for one in files)
                raise _refuse_excess(f"{SOURCE_FILES:,} files", counts)
        if not files:
            raise ValueError("the directory has no files, or all are ignored")
        sizes = Counter(
            {path: one.st_size for path, one in files.items() if stat.S_ISREG(one.st_mode)}
        )
        if sizes.total() > SOURCE_BYTES:
            raise _refuse_excess(f"{SOURCE_BYTES:,} bytes", sizes)
        return files

    def _inspect(self, path: str) -> os.stat_result | None:
        """Returns None also below a link, where git still lists the files that it has tracked."""
        parent = path.rpartition("/")[0]
        if parent not in self._directories:
            self._directories[parent] = None
            if (found := self._inspect(parent)) and stat.S_ISDIR(found.st_mode):
                self._directories[parent] = directory = Directory(found.st_mode & 0o777)
                self._add(parent, directory)
        try:
            return os.lstat(f"{self._root}/{path}") if self._directories[parent] else None
        except FileNotFoundError:
            return None

    def _add(self, path: str, child: File | Link | Directory) -> None:
        parent, _, name = path.rpartition("/")
        directory = self._directories[parent]
        assert directory
        directory.children[_encode(name)] = child


def _encode(name: str) -> bytes:
    try:
        return name.encode()
    except UnicodeEncodeError:
        raise ValueError(f"the name {name!a} is not UTF-8: rename or ignore it") from None


def _to_stamp(found: os.stat_result) -> Stamp:
    return found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns


def _hash_file(root: Path, path: str, stamp: Stamp) -> list[bytes]:
    with _open_file(root, path) as file:
        offsets = range(0, stamp[1], SOURCE_CHUNK_BYTES)
        hashes = [hash_object(encode_chunk(file.read(SOURCE_CHUNK_BYTES))) for _ in offsets]
        if _to_stamp(os.fstat(file.fileno())) != stamp:
            raise FileChangedError(path)
    return hashes


# A loop of submissions reads each file once.
_hash_settled_file = lru_cache(SOURCE_FILES)(_hash_file)


@contextmanager
def _open_file(root: Path, path: str) -> Iterator[BinaryIO]:
    try:
        with open(root / path, "rb", opener=_open_descriptor) as file:
            yield file
    except FileNotFoundError:
        raise FileChangedError(path) from None


def _open_descriptor(path: str, flags: int) -> int:
    return os.open(path, flags | _OPEN_FLAGS)


def _refuse_excess(limit: str, amounts: Counter[str]) -> MesozooError:
    largest = ", ".join(f"{path} ({one:,})" for path, one in amounts.most_common(_NAMES_SHOWN))
    remedy = f"list what the task does not need in .gitignore or {IGNORE_FILE}"
    problem = f"source: it has more than {limit}, most of them in {largest}"
    return MesozooError("PAYLOAD_TOO_LARGE", f"{problem}: {remedy}")
