"""A tree's file enters the page cache as single pages, and the room ahead of it harms nothing."""

import mmap
import os
from pathlib import Path
from random import Random

import pytest

from trizone.cluster.runtime.local_disk import LocalDisk, LocalFile
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.single_pages import ROOM_BYTES, RoomAhead, write_pages
from trizone.storagenode.storage.store import Applied, WriteBatch
from trizone.storagenode.storage.store_folder import StoreFolder

PAGE = mmap.PAGESIZE
on_linux = pytest.mark.skipif(not hasattr(os, "posix_fadvise"), reason="only Linux has large folios")


@pytest.fixture
def written(monkeypatch: pytest.MonkeyPatch) -> list[tuple[int, int]]:
    """(offset, length) of all that goes to files."""
    ranges: list[tuple[int, int]] = []
    write_at = LocalFile.write_at

    def note(self: LocalFile, offset: int, data: bytes) -> None:
        ranges.append((offset, len(data)))
        write_at(self, offset, data)

    monkeypatch.setattr(LocalFile, "write_at", note)
    return ranges


def grow(store: LmdbStore, bytes_: int) -> dict[bytes, bytes]:
    """Write items of so many bytes in all."""
    dice, rows = Random(store.applied().position), dict[bytes, bytes]()
    for position in range(store.applied().position + 1, store.applied().position + 1 + bytes_ // 100_000):
        items: dict[bytes, bytes | None] = {dice.randbytes(8): dice.randbytes(1_000) for _ in range(100)}
        store.write(WriteBatch(Applied(position), items))
        rows.update({key: value for key, value in items.items() if value})
    return rows


@pytest.mark.parametrize("offset", [0, 1, PAGE - 1, PAGE, 5 * PAGE + 7])
@pytest.mark.parametrize("length", [0, 1, PAGE - 1, PAGE, PAGE + 1, 3 * PAGE + 9])
def test_pages_are_written_one_by_one(offset: int, length: int, tmp_path: Path, written: list[tuple[int, int]]) -> None:
    data = Random(2).randbytes(length)
    file = LocalDisk().open(str(tmp_path / "file"), create=True)
    write_pages(file, offset, data)
    assert file.read_at(offset, length + 1) == data
    assert all(start // PAGE == (start + size - 1) // PAGE for start, size in written)


@on_linux
def test_a_store_grows_into_room_and_keeps_all_that_was_written(tmp_path: Path, monkeypatch) -> None:
    advised, advise = set(), os.posix_fadvise

    def note(descriptor, offset, length, advice):
        advised.update(range(offset, min(offset + length, os.fstat(descriptor).st_size), PAGE))
        advise(descriptor, offset, length, advice)

    monkeypatch.setattr(os, "posix_fadvise", note)
    stores = LmdbStores(LocalDisk(), str(tmp_path / "partitions"), str(tmp_path / "trash"), lambda: 0.0)
    store = stores.open(1, 2)
    rows = grow(store, ROOM_BYTES // 8)
    assert not advised, "a small one needs none"
    rows |= grow(store, 2 * ROOM_BYTES)
    assert advised >= set(range(ROOM_BYTES, store.space().file, PAGE))
    store.close()
    store = stores.open(1, 2)
    rows |= grow(store, 2 * ROOM_BYTES)
    assert dict(store.scan(b"", b"")) == rows
    store.close()


@on_linux
def test_room_is_made_in_a_file_that_was_renamed_and_never_shortens_it(tmp_path: Path) -> None:
    (first := tmp_path / "first").mkdir()
    (first / "data.mdb").write_bytes(b"tree" * (ROOM_BYTES // 4))
    room = RoomAhead(StoreFolder(str(first)))
    room.keep(ROOM_BYTES)
    first.rename(tmp_path / "renamed")
    room.keep(2 * ROOM_BYTES)
    room.close()
    content = (tmp_path / "renamed/data.mdb").read_bytes()
    assert (tmp_path / "renamed/data.mdb").stat().st_blocks * 512 < 2 * ROOM_BYTES, "the room takes no space"
    assert content == b"tree" * (ROOM_BYTES // 4) + bytes(2 * ROOM_BYTES)
    room = RoomAhead(StoreFolder(str(tmp_path / "renamed")))
    room.keep(ROOM_BYTES // 2)
    room.close()
    assert (tmp_path / "renamed/data.mdb").read_bytes() == content
    RoomAhead(StoreFolder(str(tmp_path / "missing"))).keep(ROOM_BYTES)
