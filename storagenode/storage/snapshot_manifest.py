"""The manifest, which describes the copy of a store that a replica gets from a peer.

    magic 4 | CRC-32 u32 of the rest | partition u64 | replica u64 | position u64 | epoch u64 | membership version u64 |
    data bytes u64 | chunk bytes u32 | membership bytes u32 | membership | CRC-32 u32 of each chunk |
    if the data is packed, the bytes of its rows u64

Integers are little-endian. The replica is the one whose store was copied. Position, epoch and membership are Raft's
index, term and set of replicas at that state. A pinned file's manifest has no checksums. The other forms of data are
those of release 0.7.0 and older (`trizone/migration/old_snapshots.py`).
"""

import struct
from dataclasses import dataclass
from typing import Final

from trizone.dynamo.checksum import crc32

MAGIC: Final = b"TzS\x01"
"""Ends in the version of the format."""
ENCRYPTED_MAGIC: Final = b"TzS\x02"
"""The same form, for the copy of an encrypted store."""
_MAGICS: Final = (MAGIC, ENCRYPTED_MAGIC, b"TzS\x03", b"TzS\x04")
"""Indexed by 2 * packed + encrypted."""
CHUNK_BYTES: Final = 256 << 10
"""The unit of writing, checking, reading and sending. One chunk blocks the event loop for under a millisecond."""

_CHECKSUM: Final = struct.Struct("<I")
_ROW_BYTES: Final = struct.Struct("<Q")
_FIXED: Final = struct.Struct("<QQQQQQII")


@dataclass(frozen=True, slots=True)
class Manifest:
    """A copy of the store of `replica` that covers the log up to `position`, whose entry is of `epoch`."""

    partition: int
    replica: int
    position: int
    epoch: int
    membership_version: int
    membership: bytes
    size: int
    checksums: tuple[int, ...]
    chunk_bytes: int = CHUNK_BYTES
    encrypted: bool = False
    row_bytes: int = 0
    """The uncompressed size of packed data; 0 for the paged form."""

    @property
    def store_bytes(self) -> int:
        """The estimated size of the store that is built from it. Rows do not fill their pages."""
        return self.row_bytes * 3 // 2 or self.size

    @property
    def chunks(self) -> int:
        """How many chunks the data has; all but the last are of `chunk_bytes`."""
        return len(self.checksums)

    def chunk_size(self, number: int) -> int:
        """The length of a chunk."""
        return min(self.chunk_bytes, self.size - number * self.chunk_bytes)

    def is_chunk(self, number: int, data: bytes) -> bool:
        """Whether the data matches the length and checksum of this chunk."""
        return len(data) == self.chunk_size(number) and crc32(data) == self.checksums[number]


def encode_manifest(manifest: Manifest) -> bytes:
    """The manifest's bytes."""
    fixed = _FIXED.pack(
        manifest.partition,
        manifest.replica,
        manifest.position,
        manifest.epoch,
        manifest.membership_version,
        manifest.size,
        manifest.chunk_bytes,
        len(manifest.membership),
    )
    rest = fixed + manifest.membership + struct.pack(f"<{len(manifest.checksums)}I", *manifest.checksums)
    if manifest.row_bytes:
        rest += _ROW_BYTES.pack(manifest.row_bytes)
    return _MAGICS[2 * bool(manifest.row_bytes) + manifest.encrypted] + _CHECKSUM.pack(crc32(rest)) + rest


def decode_manifest(data: bytes) -> Manifest | None:
    """Decode a manifest. Returns None if it is damaged or has an unknown format."""
    start = len(MAGIC) + _CHECKSUM.size
    rest = data[start:]
    if len(rest) < _FIXED.size or not data.startswith(_MAGICS):
        return None
    if _CHECKSUM.unpack_from(data, len(MAGIC))[0] != crc32(rest):
        return None
    partition, replica, position, epoch, version, size, chunk_bytes, membership_bytes = _FIXED.unpack_from(rest)
    at = _FIXED.size + membership_bytes
    chunks = -(-size // chunk_bytes) if chunk_bytes else 0
    packed, encrypted = map(bool, divmod(_MAGICS.index(data[: len(MAGIC)]), 2))
    if len(rest) != at + 4 * chunks + packed * _ROW_BYTES.size:
        return None
    checksums = struct.unpack_from(f"<{chunks}I", rest, at)
    membership = rest[_FIXED.size : at]
    row_bytes = _ROW_BYTES.unpack_from(rest, at + 4 * chunks)[0] if packed else 0
    return Manifest(
        partition, replica, position, epoch, version, membership, size, checksums, chunk_bytes, encrypted, row_bytes
    )
