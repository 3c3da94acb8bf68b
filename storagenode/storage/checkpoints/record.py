"""The file `checkpoint` beside a store's LMDB file, and the rollback to it. Calls block, and raise OSError.

    CRC-32 u32 of the rest | version u8 | least size of the LMDB file u64 | CRC-32 u32 of both root pages | meta page

A store commits without syncing. This *record* saves the LMDB meta page of a synced state, whose pages `keeping.py`
protects from reuse. After a power cut, writing that meta page back returns the store to that state.

It fits in one sector and is overwritten in place. The size and the roots show whether it belongs to the LMDB file.
"""

import struct
from contextlib import closing, suppress
from enum import Enum, auto
from typing import Final

from trizone.cluster.lmdb.meta import (
    DATA_FILE,
    FileState,
    PageFault,
    decode_meta,
    newest_state,
    read_meta,
    read_roots,
    write_metas,
)
from trizone.cluster.lmdb.pages import small_value
from trizone.cluster.runtime.disk import Disk, File
from trizone.cluster.runtime.files import read_file
from trizone.dynamo.checksum import crc32
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage import layout

RECORD_FILE: Final = "checkpoint"
_FORMER_VERSION, _VERSION = 1, 2
_HEADER: Final = struct.Struct("<BQI")


class CheckpointKind(Enum):
    """What a closed store's record says."""

    NONE = auto()
    FORMER = auto()
    """Release 0.7.0 or older wrote it, and may have trimmed the log beyond it (`trizone/migration/old_stores.py`)."""
    INTACT = auto()
    DAMAGED = auto()


def kind_of(record: bytes | None) -> CheckpointKind:
    """Return the kind of a record file's content."""
    if not record:
        return CheckpointKind.NONE
    with suppress(StoreBroken, KeyError, IndexError):
        return {_FORMER_VERSION: CheckpointKind.FORMER, _VERSION: CheckpointKind.INTACT}[layout.unchecked(record)[0]]
    return CheckpointKind.DAMAGED


def describe(data: File, meta_page: bytes) -> bytes:
    """Return the record of the state with this meta page. `data` is the LMDB file."""
    meta = decode_meta(meta_page)
    # The file may end before the state's last page, if that is free.
    size = min(data.size(), meta.pages * meta.page_bytes)
    return layout.checked(_HEADER.pack(_VERSION, size, crc32(read_roots(data, meta))) + meta_page)


def recorded_state(record: bytes) -> FileState:
    """Return the state of a record that `describe` has made."""
    return decode_meta(layout.unchecked(record)[_HEADER.size :])


def read_record(disk: Disk, folder: str) -> bytes | None:
    """Return the file's content, whatever it is, or None."""
    return read_file(disk, f"{folder}/{RECORD_FILE}")


def write_record(disk: Disk, folder: str, record: bytes) -> None:
    """Write and sync this record. After an error the disk may have it, or the one before."""
    with closing(disk.open(f"{folder}/{RECORD_FILE}", create=True)) as file:
        is_new = not file.size()
        file.write_at(0, record)
        if file.size() > len(record):
            file.truncate(len(record))
        file.sync()
    if is_new:
        disk.sync_directory(folder)


def reserve_record(disk: Disk, folder: str) -> None:
    """Give a staged store's first record its space. Nothing reads the file before that record is written."""
    with closing(disk.open(f"{folder}/{RECORD_FILE}", create=True)) as file:
        file.write_at(0, bytes(1))


def remove_record(disk: Disk, folder: str) -> None:
    """Remove the record. It is durably emptied first, so a process that finds none knows that none can come back."""
    if disk.exists(path := f"{folder}/{RECORD_FILE}"):
        with closing(disk.open(path)) as file:
            file.truncate(0)
            file.sync()
        disk.remove(path)


def roll_back(disk: Disk, folder: str) -> bool:
    """Return a closed store to its checkpoint; False if it has no valid one.

    Nothing is synced: the record stays, so the next power cut leads here again.
    """
    if (meta_page := _recorded_meta(disk, folder)) is None:
        return False
    with closing(disk.open(f"{folder}/{DATA_FILE}")) as data:
        write_metas(data, meta_page)
    return True


def last_applied(disk: Disk, folder: str, owner: tuple[int, int]) -> tuple[int, int]:
    """Return the epoch and position that a closed store has applied beyond its checkpoint, or (0, 0) if unknown.

    That state may be torn, and could crash LMDB, so it is parsed here. A torn file may even show another store's page.
    """
    with suppress(OSError, OverflowError, PageFault, StoreBroken), closing(disk.open(f"{folder}/{DATA_FILE}")) as data:
        state = newest_state(data.read_at)
        if not (read_record(disk, folder) or b"").endswith(read_meta(data, state.page_bytes, state.transaction)):
            formats = layout.format_row(*owner), layout.format_row(*owner, deflated=True)
            if small_value(data.read_at, layout.FORMAT_KEY, state) in formats:
                applied = layout.decode_applied(small_value(data.read_at, layout.APPLIED_KEY, state))
                return applied.epoch, applied.position
    return 0, 0


def fits_record(disk: Disk, folder: str) -> bool:
    """Return whether a closed store has a valid record, which belongs to its file."""
    return _recorded_meta(disk, folder) is not None


def _recorded_meta(disk: Disk, folder: str) -> bytes | None:
    if not disk.exists(path := f"{folder}/{DATA_FILE}"):
        return None
    with closing(disk.open(path)) as data:
        try:
            content = layout.unchecked(read_record(disk, folder) or b"")  # verifies and strips the CRC
            meta = decode_meta(meta_page := content[_HEADER.size :])
        except StoreBroken, PageFault:
            return None
        version, size, roots = _HEADER.unpack_from(content)
        if version not in (_FORMER_VERSION, _VERSION) or data.size() < size or crc32(read_roots(data, meta)) != roots:
            return None
    return meta_page


def uncache_store(disk: Disk, folder: str) -> None:
    """Make the next reads of a closed store come from the disk. After a failed sync, the page cache may differ."""
    with closing(disk.open(f"{folder}/{DATA_FILE}")) as data:
        with suppress(OSError):  # only clean pages can leave the cache, and no dirty one belongs to the checkpoint
            data.sync()
        data.uncache(0, data.size())
