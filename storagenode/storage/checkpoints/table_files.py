"""Saves a store's page table with each checkpoint, in the files `pages.0` and `pages.1`. Calls that use them block.

    frame: CRC-32 u32 | transaction u64 | pages u64 | both roots u64 | count u64 | page numbers u32 | checksums u32

A file's first frame has the whole table, and no page numbers. Each further one has the checksums that have changed, and
its CRC continues that of the frame before. Numbers have the machine's byte order, as those in LMDB's pages do. Once a
file has grown by half, the whole table goes into the other one, so that the recorded checkpoint always keeps its own.

A checkpoint is valid without its table, so a failure here never holds one up. The next start then verifies the store.
"""

import errno
import logging
import struct
from array import array
from contextlib import closing, suppress
from typing import Final, NamedTuple

from trizone.cluster.lmdb.meta import FileState
from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import read_file
from trizone.dynamo.checksum import crc32
from trizone.storagenode.core.store_errors import is_out_of_space
from trizone.storagenode.storage.integrity.page_table import PageTable
from trizone.storagenode.storage.store_folder import StoreFolder

FILE_NAMES: Final = ("pages.0", "pages.1")
GROWTH_MAX: Final = 1.5
_CRC: Final = struct.Struct("=I")
_HEADER: Final = struct.Struct("=QQQQQ")
_NUMBER_BYTES: Final = 4

_log = logging.getLogger(__name__)


class FileEnd(NamedTuple):
    """The place for the next frame."""

    file: int
    offset: int = 0
    crc: int = 0


class SavedTable(NamedTuple):
    """The checksums of a state's pages, and the end of their last frame."""

    checksums: array[int]
    end: FileEnd


def load_table(disk: Disk, folder: str, state: FileState) -> SavedTable | None:
    """Return the saved table of this state, or None if there is no intact one. Raises OSError."""
    for file, name in enumerate(FILE_NAMES):
        try:
            if saved := _decode(file, memoryview(read_file(disk, f"{folder}/{name}") or b""), state):
                return saved
        except OSError as error:
            if error.errno != errno.EIO:
                raise
    return None


def _decode(file: int, content: memoryview, state: FileState) -> SavedTable | None:
    """Apply a file's frames up to that of the state."""
    checksums, offset, crc = array("I"), 0, 0
    while (start := offset + _CRC.size + _HEADER.size) <= len(content):
        *named, count = _HEADER.unpack_from(content, offset + _CRC.size)
        middle = start + count * _NUMBER_BYTES if offset else start
        end = middle + count * _NUMBER_BYTES
        crc = crc32(content[offset + _CRC.size : end], crc)
        if end > len(content) or (crc,) != _CRC.unpack_from(content, offset):
            return None
        if offset:
            checksums.extend([0] * (named[1] - len(checksums)))
            for number, checksum in zip(content[start:middle].cast("I"), content[middle:end].cast("I"), strict=True):
                checksums[number] = checksum
        else:
            checksums.frombytes(content[middle:end])
        offset = end
        if tuple(named) == _name(state):
            return SavedTable(checksums, FileEnd(file, offset, crc))
    return None


def _name(state: FileState) -> tuple[int, int, int, int]:
    return state.transaction, state.pages, state.rows.root, state.free.root


class TableFiles:
    """Writes the frames of one open store. One thread at a time calls `note`, `save` and `drop_former`, in turn."""

    def __init__(self, disk: Disk, folder: StoreFolder, table: PageTable, end: FileEnd | None) -> None:
        """`end` is that of the frame from which the table was loaded."""
        self._disk, self._folder, self._table = disk, folder, table
        self._end = end  # None if the next frame must be a whole table
        self._recorded_in = 1 if end is None else end.file
        self._frames: list[bytes] = []  # without their CRCs
        self._has_former = True
        self._durable_names: set[int] = set()

    def note(self, state: FileState) -> None:
        """Take what the table of the newest state needs. Call it on the store's writer thread."""
        written, checksums = self._table.take_written(), self._table.checksums
        if not self._table.is_proved:
            return
        if written is not None and self._end is not None:
            size = self._end.offset + sum(map(len, self._frames)) + _HEADER.size + 2 * len(written) * _NUMBER_BYTES
            if size <= GROWTH_MAX * (_HEADER.size + len(checksums) * _NUMBER_BYTES):
                changed = array("I", map(checksums.__getitem__, written))
                self._frames.append(_HEADER.pack(*_name(state), len(written)) + written + changed)
                return
        self._end = FileEnd(1 - self._recorded_in)
        self._frames = [_HEADER.pack(*_name(state), len(checksums)) + checksums]

    def save(self) -> None:
        """Durably write the frames that were noted."""
        frames, self._frames = self._frames, []
        if not frames or self._end is None:
            return
        try:
            self._end = self._write(self._end, frames)
        except OSError as error:
            if not is_out_of_space(error):  # which the node reports once for all stores
                _log.warning("the page table in %s cannot be saved now: %s", self._folder.path, error)
            self._end = None

    def _write(self, end: FileEnd, frames: list[bytes]) -> FileEnd:
        path, crc, parts = f"{self._folder.path}/{FILE_NAMES[end.file]}", end.crc, []
        for frame in frames:
            crc = crc32(frame, crc)
            parts += [_CRC.pack(crc), frame]
        content = b"".join(parts)
        with closing(self._disk.open(path, create=True)) as file:
            file.write_at(end.offset, content)
            if file.size() > end.offset + len(content):
                file.truncate(end.offset + len(content))
            file.sync()
        if end.file not in self._durable_names:  # an earlier process may have created it, and been killed
            self._disk.sync_directory(self._folder.path)
            self._durable_names.add(end.file)
        return FileEnd(end.file, end.offset + len(content), crc)

    def drop_former(self) -> None:
        """Void the other file, now that the last saved frame's checkpoint is recorded. It keeps its space."""
        if self._end is None or not (self._has_former or self._end.file != self._recorded_in):
            return
        self._recorded_in, self._has_former = self._end.file, False
        former = f"{self._folder.path}/{FILE_NAMES[1 - self._recorded_in]}"
        with suppress(OSError), closing(self._disk.open(former)) as file:
            file.write_at(0, bytes(_CRC.size + _HEADER.size))
