"""The files of the log: preallocated segments, numbered without gaps, and spares that will become the next ones.

Their sizes differ: `segment_sizes.py` chooses that of a new file, and one is enlarged for a batch that needs it.

A *spare* is an allocated file that only needs renaming: a new one, or a trimmed segment. A full segment may have a
*summary* file beside it, which spares recovery from reading the segment (`summary.py`).
"""

import errno
import threading
from contextlib import closing
from typing import Final

from trizone.cluster.runtime.disk import FULL_ERRORS, Disk, File
from trizone.cluster.runtime.files import read_file
from trizone.storagenode.log.segment_sizes import segment_bytes_for

SPARES_KEPT: Final = 1
"""Spares above the reserve that recycling leaves: more would hold disk space that the log may never need again."""
_SEGMENT_SUFFIX: Final = ".segment"
_SPARE_SUFFIX: Final = ".spare"
_SUMMARY_SUFFIX: Final = ".summary"


def has_log(disk: Disk, directory: str) -> bool:
    """Whether there is any segment of a log."""
    return disk.exists(directory) and any(name.endswith(_SEGMENT_SUFFIX) for name in disk.list(directory))


class Segments:
    """Opens, creates and recycles segment files. Calls may come from several threads.

    `reserve` spare files are kept allocated ahead, so that a log on a full file system can go on for that long.
    `segment_bytes` is the largest size of a new file.
    """

    def __init__(self, disk: Disk, directory: str, segment_bytes: int, reserve: int) -> None:
        self._disk = disk
        self._directory = directory
        self._segment_bytes = segment_bytes
        self._reserve = reserve
        self._lock = threading.Lock()
        self._files: dict[int, File] = {}
        disk.make_directory(directory)
        names = disk.list(directory)
        self.numbers = sorted(
            int(name.removesuffix(_SEGMENT_SUFFIX), 16) for name in names if name.endswith(_SEGMENT_SUFFIX)
        )
        spares = sorted(int(name.removesuffix(_SPARE_SUFFIX), 16) for name in names if name.endswith(_SPARE_SUFFIX))
        self._spares = {spare: self._size_of_spare(spare) for spare in spares}
        self._sizes = {number: self.file(number).size() for number in self.numbers}
        self.size = 0
        """Bytes on the disk, spares included. Every write asks for it."""
        self.stored_bytes = 0
        """The size of the node's stores, as last told."""
        self._add_up()

    def _add_up(self) -> None:
        in_use = sum(self._sizes.values())
        self._full_bytes = in_use - self.size_of(max(self._sizes, default=0))
        self.size = in_use + sum(self._spares.values())

    def _size_of_spare(self, spare: int) -> int:
        with closing(self._disk.open(self._spare_path(spare))) as file:
            return file.size()

    def size_of(self, number: int) -> int:
        """The bytes of a segment; 0 if it is gone."""
        return self._sizes.get(number, 0)

    @property
    def new_bytes(self) -> int:
        """The size that a new file would get now."""
        return segment_bytes_for(self._full_bytes, self.stored_bytes, self._segment_bytes)

    @property
    def next_bytes(self) -> int:
        """The size that the next segment has at least."""
        smallest = segment_bytes_for(0, 0, self._segment_bytes)  # a crash can leave a spare that is shorter
        return max(smallest, min(tuple(self._spares.values()), default=0))

    @property
    def spares(self) -> int:
        """Spare files that are allocated."""
        return len(self._spares)

    @property
    def low(self) -> bool:
        """Whether there are fewer spares than the reserve requires."""
        return len(self._spares) < self._reserve

    def file(self, number: int) -> File:
        """The file of a segment, kept open from its first use on."""
        with self._lock:
            if number not in self._files:
                self._files[number] = self._disk.open(self._segment_path(number))
            return self._files[number]

    def create(self, number: int, least: int = 0) -> File:
        """Create a fully allocated segment file with a durable name, enlarged to `least` bytes if necessary.

        Safe to retry after an error. Raises OSError (ENOSPC) if there is neither a spare nor space for a new file.
        """
        assert not self.numbers or number - self.numbers[-1] in (0, 1), "segments are numbered without gaps"
        if number not in self.numbers:
            if not self._spares:
                self._allocate_spare()
            spare = min(self._spares)
            self._disk.rename(self._spare_path(spare), self._segment_path(number))
            self._sizes[number] = self._spares.pop(spare)
            self.numbers.append(number)
        self._disk.sync_directory(self._directory)
        file = self.file(number)
        if file.size() < (size := max(segment_bytes_for(0, 0, self._segment_bytes), least)):
            file.allocate(size)
        self._sizes[number] = file.size()
        self._add_up()
        return file

    def recycle(self, number: int, *, reuse: bool = True) -> None:
        """Turn the unused oldest or newest segment into a spare. Delete it if its size is wrong or spares suffice."""
        assert number in (self.numbers[0], self.numbers[-1]), "removing any other would leave a gap"
        with self._lock:
            file = self._files.pop(number, None)
            if file is not None:
                file.close()
        if self._disk.exists(self._summary_path(number)):
            self._disk.remove(self._summary_path(number))
        size = self._sizes.pop(number)
        self._add_up()
        if not (reuse and self._is_worth_keeping(size) and self._make_spare(number, size)):
            self._disk.remove(self._segment_path(number))
        self.numbers.remove(number)
        self._add_up()
        self._disk.sync_directory(self._directory)

    def _is_worth_keeping(self, size: int) -> bool:
        """Return whether a file of this size should become a spare. On a full disk, there may be no other."""
        if size > self._segment_bytes or len(self._spares) >= self._reserve + SPARES_KEPT:
            return False
        return self.low or self.new_bytes <= size <= 2 * self.new_bytes

    def remove_spares(self) -> None:
        """Delete the spares, which still hold what was written to them as segments."""
        for spare in sorted(self._spares, reverse=True):
            self._disk.remove(self._spare_path(spare))
            del self._spares[spare]
        self._add_up()

    def erase(self, number: int, offset: int, length: int) -> None:
        """Overwrite a part of a segment with zeros, durably."""
        file = self.file(number)
        file.write_at(offset, bytes(length))
        file.sync()

    def put_summary(self, number: int, data: bytes) -> None:
        """Keep a segment's summary, if there is room; not synced."""
        try:
            file = self._disk.open(self._summary_path(number), create=True)
            try:
                file.truncate(0)
                file.write_at(0, data)
            finally:
                file.close()
        except OSError:
            # Derived and checksummed: the next start reads the segment instead.
            return

    def summary(self, number: int) -> bytes | None:
        """A segment's summary, or what is left of it; None if there is none."""
        return read_file(self._disk, self._summary_path(number))

    def fill_reserve(self) -> None:
        """Allocate what is missing of the reserve. Raises OSError (ENOSPC)."""
        while self.low:
            self._allocate_spare()

    def sync_names(self) -> None:
        """Make the names of all segments durable."""
        self._disk.sync_directory(self._directory)

    def close(self) -> None:
        """Close all files."""
        with self._lock:
            for file in self._files.values():
                file.close()
            self._files.clear()

    def _make_spare(self, number: int, size: int) -> bool:
        """Rename a segment; False if the disk has no space for the new name."""
        spare = self._unused_spare()
        try:
            self._disk.rename(self._segment_path(number), self._spare_path(spare))
        except OSError as error:
            if error.errno not in FULL_ERRORS:
                raise
            return False
        self._spares[spare] = size
        return True

    def _allocate_spare(self) -> None:
        size = self.new_bytes
        if self._disk.free(self._directory) < size:
            # On ext4 a failing fallocate holds every free block until the file is removed, and other writes fail.
            raise OSError(errno.ENOSPC, "no space for a log segment")
        spare = self._unused_spare()
        path = self._spare_path(spare)
        file = self._disk.open(path, create=True)
        try:
            file.allocate(size)
            file.sync()
        except OSError:
            file.close()
            self._disk.remove(path)
            raise
        file.close()
        self._disk.sync_directory(self._directory)
        self._spares[spare] = size
        self._add_up()

    def _unused_spare(self) -> int:
        return max(self._spares, default=0) + 1

    def _segment_path(self, number: int) -> str:
        return f"{self._directory}/{number:016x}{_SEGMENT_SUFFIX}"

    def _summary_path(self, number: int) -> str:
        return f"{self._directory}/{number:016x}{_SUMMARY_SUFFIX}"

    def _spare_path(self, number: int) -> str:
        return f"{self._directory}/{number:016x}{_SPARE_SUFFIX}"
