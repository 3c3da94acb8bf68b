"""Stores which voters are out in each of a process's replication groups (`trizone/replication/partners.py`).

The file has a CRC-32, and then a JSON object with those voters' replica ids by partition. It is replaced as a whole,
and lists only partitions in which somebody is out.
"""

from contextlib import suppress
from typing import Final

import msgspec

from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import read_file, replace_file
from trizone.dynamo.checksum import crc32

FILE_NAME: Final = "partners"

type OutVoters = dict[int, frozenset[int]]
"""The voters that are out, by partition."""


class PartnerFile:
    """The file in one folder. Without a disk, it stays in memory. `saved` is None if it is missing or damaged."""

    def __init__(self, disk: Disk | None, folder: str) -> None:
        """Read the file. Blocks. Raises OSError."""
        self.saved: OutVoters | None = None
        self._disk = disk
        self._folder = folder
        content = b"" if disk is None else read_file(disk, f"{folder}/{FILE_NAME}") or b""
        if content == _checked(content[4:]):
            with suppress(msgspec.DecodeError):
                self.saved = msgspec.json.decode(content[4:], type=dict[int, frozenset[int]])

    def save(self, out: OutVoters) -> None:
        """Durably replace the file. Blocks. Raises OSError."""
        if self._disk is not None:
            content = _checked(msgspec.json.encode(out))
            replace_file(self._disk, self._folder, FILE_NAME, content)
        self.saved = out


def _checked(body: bytes) -> bytes:
    return crc32(body).to_bytes(4, "little") + body
