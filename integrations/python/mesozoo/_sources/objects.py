"""Encodes the objects of a source, as protocol/sources/objects.ts and tree.ts do."""

import hashlib
from dataclasses import dataclass, field

from .._types.limits import SOURCE_OBJECT_BYTES

HASH_BYTES = 32
_CHUNK, _LISTING, _INDEX = b"\0", b"\1", b"\2"
_FILE, _DIRECTORY, _LINK = range(3)
_LISTING_ENTRIES = 64


@dataclass
class File:
    mode: int
    size: int
    hashes: list[bytes]


@dataclass
class Link:
    target: bytes


@dataclass
class Directory:
    mode: int
    children: dict[bytes, File | Link | Directory] = field(default_factory=lambda: {})


def hash_object(data: bytes) -> bytes:
    return hashlib.sha256(data).digest()


def encode_chunk(data: bytes) -> bytes:
    return _CHUNK + data


def split_hashes(data: bytes) -> list[bytes]:
    return [data[at : at + HASH_BYTES] for at in range(0, len(data), HASH_BYTES)]


def encode_directory(directory: Directory, objects: dict[bytes, bytes]) -> bytes:
    """Adds the objects of the directory and of those below it, and returns its hash."""

    def add(data: bytes) -> bytes:
        objects[name := hash_object(data)] = data
        return name

    listings: list[bytes] = []
    listing, count = bytearray(_LISTING), 0
    for name, child in sorted(directory.children.items()):
        entry = _encode_entry(name, child, objects)
        if len(listing) + len(entry) > SOURCE_OBJECT_BYTES:
            listings.append(add(bytes(listing)))
            listing, count = bytearray(_LISTING), 0
        listing += entry
        count += 1
        # The cuts depend on names, so that a new file changes few listings.
        if count >= _LISTING_ENTRIES and hash_object(name)[0] < 256 // _LISTING_ENTRIES:
            listings.append(add(bytes(listing)))
            listing, count = bytearray(_LISTING), 0
    if count > 0 or not listings:
        listings.append(add(bytes(listing)))
    return listings[0] if len(listings) == 1 else add(b"".join([_INDEX, *listings]))


def _encode_entry(
    name: bytes, child: File | Link | Directory, objects: dict[bytes, bytes]
) -> bytes:
    match child:
        case File(mode, size, hashes):
            kind, parts = _FILE, [mode.to_bytes(2), size.to_bytes(4), *hashes]
        case Link(target):
            kind, parts = _LINK, [len(target).to_bytes(2), target]
        case Directory(mode):
            kind, parts = _DIRECTORY, [mode.to_bytes(2), encode_directory(child, objects)]
    return b"".join([bytes([kind, len(name)]), name, *parts])
