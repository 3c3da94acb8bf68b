"""The ballast, the trash, and a start on a full disk."""

import asyncio
import errno
from functools import partial
from random import Random
from unittest.mock import patch

import pytest

from tests.support.builders.node import LoneNode, acknowledge, receive
from tests.support.builders.stores import scratch_stores
from tests.support.samples.partition import leader_with_an_item
from tests.support.simulated.disk import SimulatedDisk
from tests.support.simulated.machine import SimulatedClock, SimulatedExecutor
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.cluster.runtime.ballast import Ballast
from trizone.cluster.runtime.executor import InlineExecutor
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.settings import StorageNodeSettings
from trizone.storagenode.core.log_errors import LogBroken
from trizone.storagenode.core.store_errors import StoreFull
from trizone.storagenode.space.disk_space import RECLAIM_SECONDS, DiskSpace
from trizone.storagenode.starting import when_there_is_room
from trizone.storagenode.storage import stop_files
from trizone.storagenode.storage.trash import Trash

BLOCK = 4096


def test_the_ballast_takes_back_what_its_borrower_left():
    disk = SimulatedDisk(capacity=64 * BLOCK)
    ballast = Ballast(disk, ".", 64 * BLOCK)
    ballast.fill()
    with ballast.borrow(keep=16 * BLOCK):
        assert disk.free(".") == 48 * BLOCK
        disk.open("other", create=True).allocate(3 * BLOCK)
    assert (ballast.held, disk.free(".")) == (61 * BLOCK, 0)


def full_disk():
    """A disk that holds nothing but a ballast of 64 blocks."""
    disk = SimulatedDisk(capacity=64 * BLOCK)
    settings = StorageNodeSettings(cluster_id="c", name="n", zone="z", data=".", log_segment_bytes=256 * BLOCK)
    space = DiskSpace(settings, disk, scratch_stores(), SimulatedClock())
    space.ballast.fill()
    return disk, space


def test_metadata_is_written_although_another_program_takes_the_space_that_is_freed_first():
    disk, space = full_disk()
    other, catalog = (disk.open(name, create=True) for name in ("other", "catalog"))

    def write():
        if not other.size():
            other.allocate(disk.free("."))
        catalog.allocate(BLOCK)

    space.write_metadata(write)
    assert (other.size(), catalog.size(), space.ballast.held) == (8 * BLOCK, BLOCK, 55 * BLOCK)


def test_metadata_can_use_the_whole_ballast_and_fails_beyond_it():
    disk, space = full_disk()
    catalog = disk.open("catalog", create=True)
    space.write_metadata(lambda: catalog.allocate(64 * BLOCK))
    with pytest.raises(OSError, match=rf"Errno {errno.ENOSPC}"):
        space.write_metadata(lambda: catalog.allocate(65 * BLOCK))
    assert (catalog.size(), space.ballast.held) == (64 * BLOCK, 0)


def test_the_trash_deletes_the_oldest_stores_and_nothing_foreign(tmp_path):
    for name in ("a.100", "b.99", "c.101", "notes"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "data.mdb").write_bytes(bytes(1000))
    (tmp_path / "file.1").touch()
    trash = Trash(LocalDisk(), str(tmp_path), lambda: 200)
    trash.empty(needed=1000)
    assert sorted(path.name for path in tmp_path.iterdir()) == ["a.100", "c.101", "file.1", "notes"]
    assert trash.size == 2000
    (tmp_path / "a.100").rename(tmp_path / "rescued")
    trash.empty()
    assert trash.size == 1000


def test_the_trash_keeps_two_stores_of_one_replica_from_one_second(tmp_path):
    trash = Trash(LocalDisk(), str(tmp_path / "trash"), lambda: 200)
    for content in ("damaged", "rebuilt"):
        (tmp_path / "store").mkdir()
        (tmp_path / "store/data.mdb").write_text(content)
        trash.put(str(tmp_path / "store"))
    assert [path.read_text() for path in sorted(tmp_path.glob("trash/*/data.mdb"))] == ["damaged", "rebuilt"]


def test_a_large_trash_is_listed_rarely_unless_space_is_needed(tmp_path):
    for number in range(300):
        (tmp_path / f"a.{number}").mkdir()
        (tmp_path / f"a.{number}" / "data.mdb").write_bytes(b"x")
    now = 1000
    trash = Trash(LocalDisk(), str(tmp_path), lambda: now)
    trash.empty()
    trash.empty(needed=10)
    (tmp_path / "a.10").rename(tmp_path / "rescued")
    trash.empty()
    assert trash.size == 290
    now += 3
    trash.empty()
    assert trash.size == 289


def test_attempts_to_start_on_a_full_disk_do_not_count_as_crashes():
    disk, stops = SimulatedDisk(), []
    disk.make_directory("data")
    stop_files.record_running(disk, "data")
    settings = StorageNodeSettings(cluster_id="c", name="n", zone="z", data="data", auto_admins=())

    def start():
        stops.append(stop_files.last_stop(disk, "data"))
        stop_files.count_start(disk, "data", stops[-1])
        if len(stops) < 8:
            raise OSError(errno.ENOSPC, "full")

    space = DiskSpace(settings, disk, scratch_stores(), SimulatedClock())
    run_virtual(when_there_is_room(start, lambda: None, SimulatedExecutor(Random(1)), space, disk, "data"))
    assert stops == [stop_files.LastStop.PROCESS_CRASHED] * 8


@pytest.mark.parametrize(("number", "advice"), [(errno.EMFILE, "limit on open files"), (errno.EIO, "replace it")])
async def test_a_failed_start_blames_the_disk_only_for_its_own_errors(number, advice):
    def start():
        raise OSError(number, "failed")

    node = LoneNode()
    with pytest.raises(LogBroken, match=advice):
        await when_there_is_room(start, lambda: None, node.parts.executor, node.space, node.disk, node.settings.data)


@pytest.mark.parametrize(
    ("capacity", "segment_bytes", "log_is_short", "ample"),
    [
        (2 << 30, 64 << 20, False, True),
        (1 << 30, 64 << 20, False, False),
        (2 << 30, 4 << 20, False, True),
        (2 << 30, 64 << 20, True, False),
    ],
)
async def test_space_is_ample_with_a_gibibyte_to_spare_and_the_whole_ballast(
    capacity, segment_bytes, log_is_short, ample
):
    disk = SimulatedDisk(capacity=capacity)
    disk.make_directory("data")
    settings = StorageNodeSettings(cluster_id="c", name="n", zone="z", data="data", log_segment_bytes=segment_bytes)
    space = DiskSpace(settings, disk, scratch_stores(), SimulatedClock())
    space.ballast.fill()
    space.measure(log_is_short=log_is_short)
    assert space.is_ample() == ample
    space.ballast.held -= 1
    assert not space.is_ample()


@in_virtual_time
async def test_a_follower_leaves_the_lent_ballast_to_its_borrower():
    node = LoneNode()
    hosted = node.follower()
    async with node.space.lend_ballast(node.parts.executor, 0):
        receive(hosted, *[entry.payload for entry in leader_with_an_item().log[1:]])
        assert hosted.store.applied().position == 0
    await node.run_for(1)
    assert hosted.store.applied().position == hosted.replica.last_position


@pytest.mark.parametrize(("thefts", "is_applied"), [(0, True), (1, True), (5, True), (6, False)])
@in_virtual_time
async def test_a_leaders_store_borrows_by_eighths_while_another_program_takes_the_space(thefts, is_applied):
    disk, space = full_disk()
    other, pages = (disk.open(name, create=True) for name in ("other", "pages"))
    node = LoneNode()
    node.space.ballast = space.ballast
    hosted = node.leader()
    write, taken = hosted.store.write, []

    def write_a_page(batch):
        if disk.free(".") and len(taken) < thefts:
            taken.append(disk.free("."))
            other.allocate(sum(taken))
        if not disk.free("."):
            raise StoreFull("no space")
        pages.allocate(BLOCK)
        write(batch)

    with patch.object(hosted.store, "write", write_a_page):
        hosted.propose(leader_with_an_item().log[-1].payload)
        acknowledge(hosted)
        hosted.applying.flush()
        await node.run_for(2)
    assert (hosted.store.applied().position == hosted.replica.last_position) == is_applied
    assert space.ballast.held == (64 - 8 * thefts - is_applied) * BLOCK


@in_virtual_time
async def test_many_leaders_need_one_loan_each_and_none_once_the_ballast_is_used_up():
    disk, space = full_disk()
    pages, node = disk.open("pages", create=True), LoneNode()
    node.space.ballast = space.ballast
    leaders = [node.leader(partition) for partition in range(1, 61)]

    def write_a_page(write, batch):
        if not disk.free("."):
            raise StoreFull("no space")
        pages.allocate(pages.size() + BLOCK)
        write(batch)

    with patch.object(space.ballast, "release", wraps=space.ballast.release) as release:
        for hosted in leaders:
            hosted.store.write = partial(write_a_page, hosted.store.write)
            hosted.propose(leader_with_an_item().log[-1].payload)
            acknowledge(hosted)
            hosted.applying.flush()
        await node.run_for(2)
    assert (release.call_count, sum(hosted.out_of_space for hosted in leaders)) == (48, 12)


@in_virtual_time
async def test_the_ballast_grows_with_the_segments_once_there_is_room_and_space_stays_ample():
    disk, segment_bytes = SimulatedDisk(), 4 << 20
    disk.make_directory("data")
    settings = StorageNodeSettings(cluster_id="c", name="n", zone="z", data="data")
    space = DiskSpace(settings, disk, scratch_stores(), SimulatedClock())
    running = asyncio.create_task(space.run(InlineExecutor(), lambda: segment_bytes))
    seen = []
    for mib, capacity in ((4, None), (8, 70 << 20), (8, None), (4, None)):
        segment_bytes, disk.capacity = mib << 20, capacity
        space.measure(log_is_short=False)
        await asyncio.sleep(2 * RECLAIM_SECONDS)
        seen.append((space.ballast.size >> 20, space.ballast.held >> 20, space.is_ample()))
    running.cancel()
    assert seen == [(8, 8, True), (8, 8, False), (16, 16, True), (16, 16, True)]
