"""Reads and writes the wrapped keys of a data folder. Calls block.

Each key has a file in `folder-keys/`, named after the kernel's identifier of the key, so that a copy laid over a folder
replaces none of its keys. The file holds the same record twice, in blocks of their own. A record is a CRC-32 and a
length, of four bytes each, and `WrappedKey` as JSON.
"""

import re
import struct
from typing import Final

import msgspec

from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import read_file, replace_file
from trizone.dynamo.checksum import crc32

KEYS_FOLDER: Final = "folder-keys"
RECORD_BYTES: Final = 16 << 10
"""Enough for the largest ciphertext of KMS, which has 6144 bytes."""
_HEAD: Final = struct.Struct("<II")


class WrappedKey(msgspec.Struct, frozen=True):
    """A folder key, encrypted under the key with the ARN `master`."""

    master: str
    context: dict[str, str]
    wrapped: bytes


class FolderKeys:
    """The key files of one data folder."""

    def __init__(self, disk: Disk, folder: str) -> None:
        self.path = f"{folder}/{KEYS_FOLDER}"
        self._disk = disk

    def path_of(self, identifier: bytes) -> str:
        """Return where the file of a key belongs."""
        return f"{self.path}/{identifier.hex()}"

    def identifiers(self) -> list[bytes]:
        """Return the keys that have a file. Raises OSError."""
        names = self._disk.list(self.path) if self._disk.exists(self.path) else []
        return [bytes.fromhex(name) for name in names if re.fullmatch("[0-9a-f]{32}", name)]

    def read(self, identifier: bytes) -> WrappedKey | None:
        """Return a key, or None if its file is missing or both of its records are damaged. Raises OSError."""
        content = read_file(self._disk, self.path_of(identifier)) or b""
        return _decoded(content[:RECORD_BYTES]) or _decoded(content[RECORD_BYTES:])

    def is_whole(self, identifier: bytes, key: WrappedKey) -> bool:
        """Return whether a key's file can be read, and has both of its records."""
        try:
            return read_file(self._disk, self.path_of(identifier)) == _encoded(key)
        except OSError:
            return False

    def save(self, identifier: bytes, key: WrappedKey) -> None:
        """Durably write a key's file, unless it is whole. Raises OSError."""
        if not self.is_whole(identifier, key):
            replace_file(self._disk, self.path, identifier.hex(), _encoded(key))


def _encoded(key: WrappedKey) -> bytes:
    body = msgspec.json.encode(key)
    return 2 * (_HEAD.pack(crc32(body), len(body)) + body).ljust(RECORD_BYTES, b"\0")


def _decoded(record: bytes) -> WrappedKey | None:
    try:
        checksum, length = _HEAD.unpack_from(record)
        body = record[_HEAD.size :][:length]
        return msgspec.json.decode(body, type=WrappedKey) if crc32(body) == checksum else None
    except struct.error, msgspec.DecodeError:
        return None
