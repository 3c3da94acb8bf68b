"""Lists the stores that began in memory, so that a lost log is noticed although they have left no files.

A starting node can tell that its log is lost if it finds stores but no log. But a new store stays in memory at
first. `LmdbStores` therefore lists it here, and counts it among the existing ones.
"""

import struct
from contextlib import closing
from typing import Final

from trizone.cluster.runtime.disk import FULL_ERRORS, Disk
from trizone.cluster.runtime.files import read_file

_SLOT: Final = struct.Struct("<QQ")
"""Partition and replica, or zeros in a free slot."""


class BegunStores:
    """A file of slots. It is not synced, so a crash of the machine may lose the newest ones.

    `add` and `remove` may run in different threads: they share no slot.
    """

    def __init__(self, disk: Disk, path: str) -> None:
        self._disk = disk
        self._path = path
        content = read_file(disk, path) or b""
        self._count = len(content) // _SLOT.size
        self.slots: dict[tuple[int, int], int] = {}
        """Each store's slot number, by (partition, replica)."""
        self._free: list[int] = []
        for slot, (partition, replica) in enumerate(_SLOT.iter_unpack(content[: self._count * _SLOT.size])):
            if partition:
                self.slots[partition, replica] = slot
            else:
                self._free.append(slot)

    def add(self, partition: int, replica: int) -> None:
        """List a store. Raises OSError."""
        if not self._free:
            self._free.append(self._count)
            self._count += 1
        slot = self.slots[partition, replica] = self._free.pop()
        self._write(slot, partition, replica)

    def remove(self, partition: int, replica: int) -> None:
        """Remove a store from the list, if it is there. Raises OSError."""
        if (slot := self.slots.pop((partition, replica), None)) is not None:
            self._write(slot, 0, 0)
            self._free.append(slot)

    def _write(self, slot: int, partition: int, replica: int) -> None:
        try:
            if not slot:  # slot 0 is the first ever written, so the folder may not exist yet
                self._disk.make_directory(self._path.rpartition("/")[0])
            with closing(self._disk.open(self._path, create=True)) as file:
                file.write_at(slot * _SLOT.size, _SLOT.pack(partition, replica))
        except OSError as error:
            if error.errno not in FULL_ERRORS:  # the list only detects damage, so nothing waits for room for it
                raise
