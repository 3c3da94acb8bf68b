"""A preallocated file whose space a process borrows for the few writes that must succeed on a full disk."""

import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, nullcontext, suppress
from typing import Final

from trizone.cluster.runtime.disk import Disk

FILE_NAME: Final = "ballast"
_BLOCK: Final = 4096
PIECES: Final = 8
"""The number of steps in which `Ballast.run` frees the file."""
ADMIN_BALLAST_BYTES = 8 << 20
"""Lets a member of auto-admin start, and record DeleteTable, on a full disk."""
NODE_BALLAST_BYTES_MAX: Final = 16 << 20


def node_ballast_bytes(segment_bytes_max: int, segment_bytes: int) -> int:
    """The size of a storage node's ballast, from the largest and the present size of its log's segments."""
    return min(NODE_BALLAST_BYTES_MAX, segment_bytes_max // 4, 2 * segment_bytes)


class Ballast:
    """The ballast file in `folder`, which shrinks for an essential write and grows again afterwards.

    Calls block and may come from any thread. They raise no OSError but that of the borrower's own write.
    """

    def __init__(self, disk: Disk, folder: str, size: int) -> None:
        self.size = size
        self.held = 0
        """Bytes in the file after the last call."""
        self._disk = disk
        self._path = f"{folder}/{FILE_NAME}"
        self._lock = threading.RLock()

    def fill(self) -> None:
        """Create the file, or grow it towards its full size."""
        with self._lock:
            self._grow(self.size)

    def run(self, write: Callable[[], object], lacks_space: Callable[[Exception], bool], pieces: int = PIECES) -> None:
        """Run `write`, and while it fails for lack of space, free one more piece of the file and run it again."""
        for keep in self.steps(pieces):
            try:
                with nullcontext() if keep is None else self.borrow(keep):
                    write()
                return
            except Exception as error:
                if keep == 0 or not lacks_space(error):
                    raise

    def steps(self, pieces: int = PIECES) -> Iterator[int | None]:
        """Yield the bytes to keep for each try of a write: None for the first, which frees nothing, and 0 for the last.

        Freeing goes by pieces because another program may take the space.
        """
        yield None
        for kept in reversed(range(pieces)):
            keep = self.size * kept // pieces
            if not 0 < self.held <= keep:  # or this piece is used up
                yield keep

    @contextmanager
    def borrow(self, keep: int = 0) -> Iterator[None]:
        """Free all but `keep` bytes for the block, then take back what is left before other writers use it up."""
        with self._lock:
            before = self.release(keep)
            try:
                yield
            finally:
                self.take_back(before)

    def release(self, keep: int) -> int:
        """Free all but `keep` bytes, and return the size that the file had."""
        before = 0
        with self._lock, suppress(OSError), closing(self._disk.open(self._path)) as file:
            before = file.size()
            file.truncate(min(before, keep))
            file.sync()  # a journalling file system reuses blocks only after it has committed their release
        return before

    def take_back(self, before: int) -> None:
        """Grow towards the size that `release` has returned."""
        with self._lock:
            if before:
                self._grow(before)

    def _grow(self, target: int) -> None:
        with suppress(OSError), closing(self._disk.open(self._path, create=True)) as file:
            step = max(_BLOCK, self.size // 16)  # btrfs frees only whole extents, and each step makes one
            while step >= _BLOCK and file.size() < target:
                try:
                    file.allocate(min(target, file.size() + step))
                except OSError:
                    step //= 2
            self.held = file.size()
