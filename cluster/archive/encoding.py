"""The bytes of the archive's objects.

A run is a series of blocks and then their index, each zlib-compressed MessagePack. The manifest has the index's CRC-32,
the index has each block's, and each item keeps the one from its store. A document is two equal copies of: format
version (1 byte), CRC-32 (4, little-endian), zlib-compressed JSON. Either copy is enough.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple, TypeAlias, TypeVar

import msgspec
from isal import isal_zlib

from trizone.cluster.archive.manifest import Run
from trizone.cluster.objects.store import ObjectStoreError
from trizone.dynamo.checksum import crc32

T = TypeVar("T")
VERSION: Final = 1
BLOCK_BYTES = 64 << 10
_HEAD: Final = struct.Struct("<BI")

ItemRow: TypeAlias = tuple[bytes, bytes]
"""A row key and the item as `dynamo.codec` stores it."""
ChangeRow: TypeAlias = tuple[bytes, int, bytes, bytes]
"""A row key, a time, and the stored item before (empty: none) and after (perhaps a tombstone)."""


class ArchiveDamagedError(ObjectStoreError):
    """An object is missing or fails its checksum."""

    code = "ArchiveDamaged"

    def __init__(self, name: str) -> None:
        super().__init__(f"The archive's object {name} is damaged or missing")
        self.name = name


class Block(NamedTuple):
    """An entry of a run's index. No key of the block is outside `first_key` to `last_key`."""

    first_key: bytes
    last_key: bytes
    start: int
    end: int
    raw_size: int
    crc: int


ITEMS: Final = msgspec.msgpack.Decoder(list[ItemRow])
CHANGES: Final = msgspec.msgpack.Decoder(list[ChangeRow])
INDEX: Final = msgspec.msgpack.Decoder(list[Block])


class RunBuilder:
    """Collects the blocks of one run, in key order."""

    def __init__(self) -> None:
        self._data = bytearray()
        self._blocks: list[Block] = []
        self.raw_size = 0

    def add(self, rows: bytes, first_key: bytes, last_key: bytes) -> None:
        """Add a block of rows in MessagePack."""
        packed, start = isal_zlib.compress(rows, 1), len(self._data)
        self._data += packed
        self._blocks.append(Block(first_key, last_key, start, len(self._data), len(rows), crc32(packed)))
        self.raw_size += len(rows)

    def finish(self, name: str) -> tuple[Run, bytes]:
        """The run's description and its object. It needs at least one block."""
        index = isal_zlib.compress(msgspec.msgpack.encode(self._blocks), 1)
        data = b"".join((self._data, index))
        return Run(name, len(data), self.raw_size, len(self._data), crc32(index), self._blocks[-1].last_key), data


def in_blocks(rows: Sequence[ChangeRow]) -> Iterator[Sequence[ChangeRow]]:
    """Divide rows into blocks."""
    start = size = 0
    for end, (key, _, before, after) in enumerate(rows, 1):
        size += len(key) + len(before) + len(after)
        if size >= BLOCK_BYTES or end == len(rows):
            yield rows[start:end]
            start, size = end, 0


def unpack(name: str, packed: bytes, crc: int, decoder: msgspec.msgpack.Decoder[T]) -> T:
    """Decode a block or an index. Raises ArchiveDamagedError."""
    if crc32(packed) != crc:
        raise ArchiveDamagedError(name)
    return decoder.decode(isal_zlib.decompress(packed))


def verify_run(run: Run, data: bytes) -> None:
    """Check every byte of a run's object. Raises ArchiveDamagedError."""
    blocks = unpack(run.name, data[run.index_at :], run.index_crc, INDEX)
    if any(crc32(data[block.start : block.end]) != block.crc for block in blocks):
        raise ArchiveDamagedError(run.name)


def encode_document(value: object) -> bytes:
    """A manifest, a list of runs or a catalog as an object."""
    packed = isal_zlib.compress(msgspec.json.encode(value), 1)
    return 2 * (_HEAD.pack(VERSION, crc32(packed)) + packed)


def decode_document(name: str, data: bytes, kind: type[T]) -> T:
    """Decode the first intact copy. Raises ArchiveDamagedError."""
    for copy in (data[: len(data) // 2], data[len(data) // 2 :]):
        packed = copy[_HEAD.size :]
        if packed and copy.startswith(_HEAD.pack(VERSION, crc32(packed))):
            return msgspec.json.decode(isal_zlib.decompress(packed), type=kind)
    raise ArchiveDamagedError(name)
