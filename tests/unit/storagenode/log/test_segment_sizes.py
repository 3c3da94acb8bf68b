"""Segments grow and shrink with the log, and a log of mixed sizes restarts and goes on when its disk is full."""

import pytest

from tests.support.simulated.disk import SimulatedDisk
from tests.unit.storagenode.log.samples import REPLICA, P, entries, flush
from trizone.storagenode.log import segment_sizes
from trizone.storagenode.log.node_log import NodeLog
from trizone.storagenode.log.segment_sizes import segment_bytes_for

MIB = 1 << 20
FIRST, LARGEST = 32 << 10, 256 << 10


@pytest.mark.parametrize(
    ("log_mib", "stored_mib", "max_mib", "mib"),
    [
        (0, 0, 64, 4),
        (15, 127, 64, 4),
        (16, 0, 64, 8),
        (0, 128, 64, 8),
        (100, 0, 64, 32),
        (0, 0, 1, 1),
        (0, 1024, 48, 48),
    ],
)
def test_the_size_follows_the_log_and_the_stores_up_to_the_setting(log_mib, stored_mib, max_mib, mib):
    assert segment_bytes_for(log_mib * MIB, stored_mib * MIB, max_mib * MIB) == mib * MIB


@pytest.fixture
def disk(monkeypatch) -> SimulatedDisk:
    monkeypatch.setattr(segment_sizes, "FIRST_LOG_SEGMENT_BYTES", FIRST)
    return SimulatedDisk()


def opened(disk: SimulatedDisk) -> NodeLog:
    log, _ = NodeLog.open(disk, "log", machine_crashed=False, segment_bytes=LARGEST)
    log.open_partition(P, REPLICA)
    flush(log)
    return log


def write_until(log: NodeLog, segment: int) -> None:
    while log.current_segment < segment:
        log.append_entries(P, entries(log.last_position(P) + 1, 1))
        flush(log)


def trim(log: NodeLog, segment: int) -> None:
    log.append_snapshot(P, 1, log.last_position(P))
    flush(log)
    log.forget_before(segment)
    log.recycle()


def sizes(disk: SimulatedDisk, suffix: str = ".segment") -> list[int]:
    return [disk.size_of(f"log/{name}") for name in sorted(disk.list("log")) if name.endswith(suffix)]


def test_a_growing_log_counts_and_reads_its_segments_also_after_a_restart(disk):
    log = opened(disk)
    assert log.size == 2 * FIRST
    write_until(log, 16)
    found = sizes(disk)
    assert found == sorted(found)
    assert set(found) == {FIRST, 2 * FIRST, 4 * FIRST, LARGEST}
    last = log.last_position(P)
    for each in (log, opened(disk)):
        assert each.size == sum(found + sizes(disk, ".spare"))
        assert each.segment_offsets() == {number + 1: sum(found[:number]) for number in range(16)}
        assert each.read(P, 1, 1 << 30) == entries(1, last)


def test_a_log_that_is_kept_short_returns_to_small_segments_and_reuses_them(disk):
    log = opened(disk)
    write_until(log, 16)
    for segment in range(17, 25):
        write_until(log, segment)
        trim(log, segment)
    assert len(sizes(disk, ".spare")) == 2
    assert max(sizes(disk) + sizes(disk, ".spare")) <= 2 * FIRST


def test_a_node_with_much_data_gets_the_largest_reserve(disk):
    log = opened(disk)
    log.note_stored_bytes(16 * LARGEST)
    write_until(log, 2)
    assert sizes(disk, ".spare") == [LARGEST]


def test_a_full_disk_goes_on_in_segments_that_are_smaller_than_a_new_one(disk):
    log = opened(disk)
    write_until(log, 3)
    log.note_stored_bytes(16 * LARGEST)
    disk.fill(0)
    for segment in range(4, 12):
        write_until(log, segment)
        trim(log, segment - 2)
        disk.fill(0)
    assert set(sizes(disk)) == {FIRST}


def test_a_burst_is_cut_into_batches_that_fit_the_spare(disk):
    log = opened(disk)
    disk.fill(0)
    log.append_entries(P, burst := entries(1, 240))
    flush(log)
    assert (log.current_segment, log.read(P, 1, 1 << 30)) == (2, burst)


def test_a_spare_that_a_crash_has_left_short_is_enlarged(disk):
    opened(disk).close()
    (name,) = (each for each in disk.list("log") if each.endswith(".spare"))
    disk.open(f"log/{name}").truncate(0)
    write_until(opened(disk), 2)
    assert sizes(disk) == [FIRST, FIRST]
