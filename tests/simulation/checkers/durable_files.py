"""Reads what a power cut is sure to leave of a node's log, snapshots and checkpoints. It never asks the node."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from struct import Struct
from typing import Final

from tests.support.power_cuts import PowerCutDisk
from tests.support.simulated.disk import SimulatedDisk
from trizone.cluster.lmdb.free_list import FreeList
from trizone.cluster.lmdb.meta import META_PAGES, FileState, PageFault, meta_pages, newest_state
from trizone.cluster.lmdb.pages import OVERFLOW, header, nodes_of, run_length
from trizone.dynamo.checksum import crc32
from trizone.migration.old_snapshots import PACKED_MAGIC, Unpacker
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.log import frames, records
from trizone.storagenode.log.index import LocalReplica, LogIndex, UnexpectedRecord, location, segment_and_offset
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.snapshot_manifest import decode_manifest

LOG: Final = "data/log/"
SNAPSHOTS: Final = "data/snapshots/"
RELIED_ON: Final = 2
"""The version of a record behind which the log may be trimmed."""
_RECORD: Final = Struct("<BQI")


class NoBaseError(Exception):
    """The text says why files hold no state."""


class DurableLog:
    """The synced frames of a log, without those of segments that a power cut could take."""

    def __init__(self, disk: SimulatedDisk) -> None:
        self._disk, self._index = disk, LogIndex()
        self._oldest = self._segment = self._offset = 0
        self._skipped_in = 0  # the last segment in which a damaged frame has made the index useless

    @property
    def replicas(self) -> dict[int, LocalReplica]:
        """By partition."""
        return self._index.replicas

    @property
    def is_damaged(self) -> bool:
        """Whether a bit of a segment has flipped, or one is left whose entries such a bit has kept out of the index."""
        if self._skipped_in >= max(self._oldest, 1):
            return True
        return any(self._disk.is_damaged(path) for path in self._disk.files() if path.startswith(LOG))

    def read_names(self, paths: list[str]) -> None:
        """Follow the segments that have come and gone."""
        numbers = [int(path[len(LOG) :].partition(".")[0], 16) for path in paths if path.endswith(".segment")]
        if not numbers:
            return
        if self._segment < numbers[0]:
            self._segment, self._offset = numbers[0], 0
        self.read_frames()
        while self._segment < numbers[-1] and self._header(self._segment + 1, 0):
            self._segment, self._offset = self._segment + 1, 0
            self.read_frames()
        oldest = next(each for each in reversed(numbers) if each - 1 not in numbers)  # a gap ends the log
        if oldest > self._oldest:
            self._oldest = oldest
            for replica in self.replicas.values():
                replica.positions.forget_before(location(oldest, 0))

    def is_current(self, path: str) -> bool:
        """Return whether this is the segment that was read last."""
        return path == _segment_path(self._segment)

    def read_frames(self) -> None:
        """Index the new frames of the current segment."""
        data = self._disk.durable(_segment_path(self._segment)) or b""
        while header := frames.parse_frame_header(data, self._offset, self._segment):
            start = self._offset + frames.FRAME_HEADER_BYTES
            if not frames.body_is_whole(data, start, header):
                return
            try:
                self._index.replay(bytes(data[start : start + header.length]), 0, header.length, self._segment, start)
            except UnexpectedRecord:
                if not self.is_damaged:
                    raise
                self._index, self._skipped_in = LogIndex(), self._segment  # only the next segment tells more
            self._offset = frames.align(start + header.length)

    def payload(self, replica: LocalReplica, position: int) -> bytes:
        """Return the payload of an entry, or nothing if the log lacks it."""
        positions = replica.positions
        if not positions.located <= position <= positions.last:
            return b""
        segment, offset = segment_and_offset(positions.locations[position - positions.located])
        if (data := self._disk.durable(_segment_path(segment))) is None:
            return b""
        start = offset + records.HEADER_BYTES
        return bytes(data[start : start + records.HEADER.unpack_from(data, offset)[0]])

    def _header(self, segment: int, offset: int) -> frames.FrameHeader | None:
        return frames.parse_frame_header(self._disk.durable(_segment_path(segment)) or b"", offset, segment)


def _segment_path(number: int) -> str:
    return f"{LOG}{number:016x}.segment"


class DurableSnapshot:
    """A snapshot whose synced data matches its synced manifest. Raises NoBaseError."""

    def __init__(self, manifest: bytearray, data: bytearray) -> None:
        self._files = manifest, data, len(manifest), len(data)
        self._is_released: bool | None = None
        if (found := decode_manifest(bytes(manifest))) is None:
            raise NoBaseError("a manifest is not whole")
        self.position, self.taken_by, step = found.position, found.replica, found.chunk_bytes
        if not all(found.is_chunk(each, data[each * step : (each + 1) * step]) for each in range(found.chunks)):
            raise NoBaseError("a snapshot is not whole")

    def is_in(self, manifest: bytearray, data: bytearray) -> bool:
        """Return whether these are still the files that were checked."""
        return self._files[0] is manifest and self._files[1] is data and self._files[2:] == (len(manifest), len(data))

    @property
    def is_released(self) -> bool:
        """Whether it is of a split's parent that has given up its children's rows."""
        if self._is_released is None:
            data = bytes(self._files[1])
            if data.startswith(PACKED_MAGIC):
                self._is_released = any(key == layout.RELEASED_KEY for key, _ in Unpacker().rows(data))
            else:
                self._is_released = _row(data, newest_state(_reader(data)), layout.RELEASED_KEY) is not None
        return self._is_released


@dataclass(eq=False)
class DurableCheckpoint:
    """The state that a record names, as the store's file held it at a sync."""

    record: bytes
    path: Path
    inode: object
    image: bytes
    state: FileState
    runs: list[tuple[int, int]]
    """The byte ranges of the pages that the state reaches."""
    position: int
    is_relied_on: bool

    @classmethod
    def read(cls, disk: PowerCutDisk, path: Path, record: bytes) -> DurableCheckpoint:
        """Check a record against the synced pages of the file at `path`. Raises NoBaseError."""
        if (image := disk.durable(path)) is None:
            raise NoBaseError("the store's file is not durable")
        try:
            content = layout.unchecked(record)
            version, size, roots = _RECORD.unpack_from(content)
            metas = meta_pages(content[_RECORD.size :])
            state, read = newest_state(_reader(metas[0] + metas[1])), _reader(image)
            pages = [each for each in (state.free.root, state.rows.root) if each < state.pages]
            found = b"".join(read(each * state.page_bytes, state.page_bytes) for each in pages)
            if len(image) < size or crc32(found) != roots:
                raise NoBaseError("the synced file lacks the checkpoint's roots")
            runs = _used_runs(image, state)
            position = layout.decode_applied(_row(image, state, layout.APPLIED_KEY)).position
        except (StoreBroken, PageFault) as error:
            raise NoBaseError(f"the checkpoint is not whole: {error}") from error
        checkpoint = cls(record, path, disk.inode(path), image, state, runs, position, version == RELIED_ON)
        checkpoint.check_pages()
        return checkpoint

    def check_pages(self) -> None:
        """Raise NoBaseError if a page of the state was never synced, or was overwritten, which no write undoes."""
        now, image = self.path.read_bytes(), self.image
        if not all(now[start:end] == image[start:end] for start, end in self.runs):
            raise NoBaseError(f"a page of the checkpoint at position {self.position} is not synced, or overwritten")

    @property
    def is_released(self) -> bool:
        """As for a snapshot."""
        return _row(self.image, self.state, layout.RELEASED_KEY) is not None


def _reader(data: bytes) -> Callable[[int, int], bytes]:
    return lambda offset, size: data[offset : offset + size]


def _used_runs(image: bytes, state: FileState) -> list[tuple[int, int]]:
    """Return the byte ranges of the pages that are not free. Raises PageFault if a later transaction wrote one."""
    is_free, size, runs = FreeList(_reader(image), state).is_free + b"\1", state.page_bytes, []
    end = META_PAGES
    while (first := is_free.find(0, end)) >= 0:
        number, end = first, is_free.find(1, first)
        if end * size > len(image):
            raise PageFault(f"page {end - 1} is beyond the synced file")
        runs.append((first * size, end * size))
        while number < end:
            named, transaction, kind, _, _ = header(image, number * size)
            if named != number or transaction > state.transaction:
                raise PageFault(f"page {number} is of another state")
            number += max(1, *run_length(image, number * size)) if kind == OVERFLOW else 1
    return runs


def _row(image: bytes, state: FileState, key: bytes) -> bytes | None:
    """Return the value of a row that lies in its leaf."""
    number, size = state.rows.root, state.page_bytes
    for _ in range(state.rows.depth):
        page = image[number * size : (number + 1) * size]
        nodes = nodes_of(page, state)
        if nodes.children:
            number = nodes.children[sum(each <= key for each in nodes.keys[1:])]
        elif key in nodes.keys:
            length, place, _ = nodes.values[nodes.keys.index(key)]
            return page[place : place + length]
    return None
