"""The stores of dropped replicas. They are kept for a day, unless the node needs their space."""

import logging
import threading
from collections.abc import Callable
from contextlib import closing, suppress
from itertools import count
from typing import Final

from trizone.cluster.runtime.disk import Disk

TRASH_SECONDS: Final = 24 * 3600
SCANNED_PER_SECOND: Final = 100
"""While no space is needed, a large trash is listed only so often that it averages this many entries."""

_log = logging.getLogger(__name__)


class Trash:
    """A folder of folders named `NAME.SECONDS`, after the time of their arrival. Calls block, from any thread."""

    def __init__(self, disk: Disk, folder: str, wall: Callable[[], float]) -> None:
        self.size = 0
        """Bytes in the trash after the last call."""
        self._disk = disk
        self._folder = folder
        self._wall = wall
        self._count, self._scanned_at = 0, 0.0
        self._undeletable: set[str] = set()
        self._lock = threading.Lock()

    def put(self, path: str) -> None:
        """Move a folder here. Raises OSError."""
        # A damaged store and its replacement can arrive within one second.
        names = (f"{path.rpartition('/')[2]}.{second}" for second in count(int(self._wall())))
        with self._lock:
            name = next(name for name in names if not self._disk.exists(f"{self._folder}/{name}"))
            self._disk.make_directory(self._folder)
            self._disk.rename(path, f"{self._folder}/{name}")
            self._count += 1
            self.size += self._measure(name)
        self._disk.sync_directory(self._folder)

    def empty(self, needed: int = 0, *, by_age: bool = True) -> None:
        """Delete what has expired if `by_age`, and then the oldest entries until `needed` bytes are freed."""
        with self._lock:
            # Skip a scan that would come too soon after the last one, unless the wall clock has gone back.
            if needed <= 0 and 0 <= self._wall() - self._scanned_at < self._count // SCANNED_PER_SECOND:
                return
            for name in sorted(self._scan(), key=_arrival):
                has_expired = by_age and self._wall() - _arrival(name) > TRASH_SECONDS
                if needed <= 0 and not has_expired:
                    break
                needed -= self._delete(name)

    def _scan(self) -> list[str]:
        """List the entries, and correct `size` if an operator has removed some of them, or the whole folder."""
        names: list[str] = []
        with suppress(OSError):
            names = [name for name in self._disk.list(self._folder) if name.rpartition(".")[2].isdecimal()]
        if len(names) != self._count or not names:
            self.size = sum(map(self._measure, names))
        self._count, self._scanned_at = len(names), self._wall()
        return names

    def _measure(self, name: str) -> int:
        size = 0
        with suppress(OSError):
            for each in self._disk.list(f"{self._folder}/{name}"):
                with closing(self._disk.open(f"{self._folder}/{name}/{each}")) as file:
                    size += file.size()
        return size

    def _delete(self, name: str) -> int:
        size = self._measure(name)
        try:
            self._disk.remove_tree(f"{self._folder}/{name}")
        except OSError as error:
            if name not in self._undeletable:
                self._undeletable.add(name)
                _log.warning("%s/%s cannot be deleted: %s", self._folder, name, error)
            return 0
        self._count, self.size = self._count - 1, max(0, self.size - size)
        return size


def _arrival(name: str) -> int:
    return int(name.rpartition(".")[2])
