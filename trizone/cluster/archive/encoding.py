"""Encodes and decodes the archive's objects: *runs*, which hold sorted rows, and *documents*, such as manifests.

A `Run` is the description of a run that a table's manifest stores. To *seal* bytes is to encrypt them into an
*envelope*, and to *open* one is to decrypt it.

A run is a series of blocks and then their index, each zlib-compressed MessagePack. The manifest has the index's CRC-32,
the index has each block's, and each item keeps the one from its store. A document is two equal copies of: format
version (1 byte), CRC-32 (4, little-endian), zlib-compressed JSON. Either copy is enough, also in a shortened file.

In an encrypted run, each compressed block and the index is an envelope, and the checksums are those of the envelopes.
"""

import contextlib
import struct
import zlib
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import msgspec
from isal import isal_zlib

from trizone.cluster.archive.manifest import Run
from trizone.cluster.encryption.envelope import EnvelopeError, TableCipher
from trizone.cluster.objects.store import ObjectStoreError
from trizone.dynamo.checksum import crc32

VERSION: Final = 1
BLOCK_BYTES = 64 << 10
_HEAD: Final = struct.Struct("<BI")

type ItemRow = tuple[bytes, bytes]
"""A row key and the item as `dynamo.codec` stores it."""
type ChangeRow = tuple[bytes, int, bytes, bytes]
"""A row key, a time, and the stored item before (empty: none) and after (perhaps a tombstone)."""


class ArchiveDamagedError(ObjectStoreError):
    """An object is missing or fails its checksum."""

    code = "ArchiveDamaged"

    def __init__(self, name: str) -> None:
        super().__init__(f"The archive's object {name} is damaged or missing")
        self.name = name


class ArchiveKeyError(ObjectStoreError):
    """An object's encryption key cannot be used. The object itself may be intact."""

    code = "KeyRefused"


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
        self._parts: list[tuple[bytes, bytes, int, bytes]] = []  # (first key, last key, raw size, compressed rows)
        self.raw_size = self._rows = 0

    def add(self, rows: bytes, first_key: bytes, last_key: bytes) -> None:
        """Add a block of rows in MessagePack."""
        self._parts.append((first_key, last_key, len(rows), isal_zlib.compress(rows, 1)))
        self.raw_size += len(rows)
        self._rows += row_count(rows)

    def finish(self, name: str, cipher: TableCipher | None = None) -> tuple[Run, bytes]:
        """The run's description and its object. It needs at least one block."""

        def sealed(plain: bytes, start: int) -> bytes:
            return plain if cipher is None else cipher.seal(plain, _place(name, start))

        parts, blocks, end = [], [], 0
        for first_key, last_key, raw_size, packed in self._parts:
            parts.append(part := sealed(packed, end))
            blocks.append(Block(first_key, last_key, end, end := end + len(part), raw_size, crc32(part)))
        index = sealed(isal_zlib.compress(msgspec.msgpack.encode(blocks), 1), end)
        data = b"".join((*parts, index))
        # The description's last key is user data, so it is encrypted too, as if it followed the object.
        last_key, crc = sealed(blocks[-1].last_key, len(data)), None if cipher is None else crc32(data)
        return Run(name, len(data), self.raw_size, end, crc32(index), last_key, rows=self._rows, sealed_crc=crc), data


def _place(name: str, start: int) -> bytes:
    """Return the associated data that binds an envelope to its object and offset.

    It names no folder, because a copied or rolled-back cluster copies objects into a folder of its own.
    """
    return f"archive/{name}/{start}".encode()


def _opened(run: Run, data: bytes, start: int, cipher: TableCipher | None) -> bytes:
    """Decrypt a part of the run, if necessary. The data has passed a checksum, so only the key can be at fault."""
    if not run.is_sealed:
        return data
    if cipher is not None:
        with contextlib.suppress(EnvelopeError):
            return cipher.open(data, _place(run.name, start))
    raise ArchiveKeyError(f"The archive's object {run.name} is encrypted with another key")


def last_key_of(run: Run, cipher: TableCipher | None) -> bytes:
    """The run's highest row key. Raises ArchiveKeyError."""
    return _opened(run, run.last_key, run.size, cipher)


def row_count(packed: bytes) -> int:
    """Return the number of rows in a MessagePack array, from its head."""
    # A short array has its length in the low four bits. After 0xDC it takes two bytes, and after 0xDD four.
    return packed[0] & 0x0F if packed[0] < 0xDC else int.from_bytes(packed[1 : 3 if packed[0] == 0xDC else 5], "big")


def in_blocks(rows: Sequence[ChangeRow]) -> Iterator[Sequence[ChangeRow]]:
    """Divide rows into blocks."""
    start = size = 0
    for end, (key, _, before, after) in enumerate(rows, 1):
        size += len(key) + len(before) + len(after)
        if size >= BLOCK_BYTES or end == len(rows):
            yield rows[start:end]
            start, size = end, 0


def unpack[T](
    run: Run, block: Block | None, packed: bytes, decoder: msgspec.msgpack.Decoder[T], cipher: TableCipher | None = None
) -> T:
    """Decode a block, or the index if `block` is None. Raises ArchiveDamagedError and ArchiveKeyError."""
    start, crc = (run.index_at, run.index_crc) if block is None else (block.start, block.crc)
    if crc32(packed) != crc:
        raise ArchiveDamagedError(run.name)
    return decoder.decode(isal_zlib.decompress(_opened(run, packed, start, cipher)))


def verify_run(run: Run, data: bytes) -> None:
    """Check every byte of a run's object, without a key. Raises ArchiveDamagedError."""
    if run.is_sealed:
        is_intact = crc32(data[: run.size]) == run.sealed_crc
    else:
        blocks = unpack(run, None, data[run.index_at : run.size], INDEX)
        is_intact = all(crc32(data[block.start : block.end]) == block.crc for block in blocks)
    if not is_intact:
        raise ArchiveDamagedError(run.name)


def encode_document(value: object) -> bytes:
    """A manifest, a list of runs or a catalog as an object."""
    packed = isal_zlib.compress(msgspec.json.encode(value), 1)
    return 2 * (_HEAD.pack(VERSION, crc32(packed)) + packed)


def decode_document[T](name: str, data: bytes, kind: type[T]) -> T:
    """Decode the first intact copy. Raises ArchiveDamagedError."""
    for copy in _copies(data):
        packed = copy[_HEAD.size :]
        if packed and copy.startswith(_HEAD.pack(VERSION, crc32(packed))):
            with contextlib.suppress(msgspec.DecodeError):
                return msgspec.json.decode(isal_zlib.decompress(packed), type=kind)
    raise ArchiveDamagedError(name)


def is_whole_document(data: bytes) -> bool:
    """Whether a document that can be decoded still has both copies."""
    return data[: len(data) // 2] == data[len(data) // 2 :]


def _copies(data: bytes) -> Iterator[bytes]:
    """Yield both halves; then, for a file whose length has changed, the first copy up to the end of its stream."""
    yield data[: len(data) // 2]
    yield data[len(data) // 2 :]
    stream = zlib.decompressobj()
    with contextlib.suppress(zlib.error):
        stream.decompress(data[_HEAD.size :])
    yield data[: len(data) - len(stream.unused_data)]
