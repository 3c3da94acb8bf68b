"""Encrypts the checksums in a manifest's cursors, with which a partition's leader detects a rollback.

A cursor's `mark_crc` is the CRC-32 of a plain change, so it could confirm a guess of that change. The manifest of an
encrypted table has all of them in one envelope, `sealed_marks`, and 0 in its cursors.
"""

import struct
from typing import Final

from msgspec.structs import replace

from trizone.cluster.archive.manifest import Cursor, TableManifest
from trizone.cluster.encryption.envelope import TableCipher

_PLACE: Final = b"archive/marks"
_MARK: Final = struct.Struct("<QI")
"""A partition and its checksum. The width is fixed, so the envelope's length tells nothing about the checksums."""


def with_sealed_marks(manifest: TableManifest, cipher: TableCipher) -> TableManifest:
    """Return the manifest with its cursors' checksums moved into `sealed_marks`."""
    packed = b"".join(_MARK.pack(partition, cursor.mark_crc) for partition, cursor in manifest.cursors.items())
    cursors = {partition: replace(cursor, mark_crc=0) for partition, cursor in manifest.cursors.items()}
    return replace(manifest, cursors=cursors, sealed_marks=cipher.seal(packed, _PLACE))


def opened_cursors(manifest: TableManifest, cipher: TableCipher) -> dict[int, Cursor]:
    """Return the cursors of a manifest that has `sealed_marks`, with their checksums. Raises EnvelopeError."""
    checksums = dict(_MARK.iter_unpack(cipher.open(manifest.sealed_marks, _PLACE)))
    return {partition: replace(cursor, mark_crc=checksums[partition]) for partition, cursor in manifest.cursors.items()}
