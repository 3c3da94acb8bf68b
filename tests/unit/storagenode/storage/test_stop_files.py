"""Marks: what may be trusted after each way of stopping."""

import errno
from contextlib import suppress
from random import Random

import pytest

from tests.support.builders.custody import start_on
from tests.support.builders.stores import scratch_stores
from tests.support.simulated.disk import SimulatedDisk
from trizone.cluster.runtime.local_disk import UnsyncedDisk
from trizone.storagenode.storage.integrity.crash_file import record_failure
from trizone.storagenode.storage.stop_files import (
    UNSTEADY_MAX,
    LastStop,
    count_start,
    last_stop,
    record_clean,
    record_running,
    record_steady,
)


@pytest.fixture
def disk() -> SimulatedDisk:
    disk = SimulatedDisk()
    disk.make_directory("data")
    disk.sync_directory("")
    return disk


def test_a_new_disk_never_ran(disk: SimulatedDisk) -> None:
    assert last_stop(disk, "data") is LastStop.NEVER_RAN


def test_a_clean_stop_is_known_after_a_crash_of_the_machine(disk: SimulatedDisk) -> None:
    record_running(disk, "data")
    record_clean(disk, "data")
    disk.crash(Random(1))
    assert last_stop(disk, "data") is LastStop.CLEAN


def cut_after(disk: SimulatedDisk, steps: int) -> None:
    """Start, but let the power fail at the given write or sync, if the start has that many."""
    left = steps

    def fault(operation: str, _: str) -> OSError | None:
        nonlocal left
        left -= operation in ("write", "sync")
        return OSError(errno.EIO, "power cut") if left == 0 else None

    disk.fault = fault
    with suppress(OSError):
        record_running(disk, "data")
    disk.fault = None


@pytest.mark.parametrize("seed", range(20))
def test_running_is_durable_before_the_first_write(disk: SimulatedDisk, seed: int) -> None:
    record_running(disk, "data")
    record_clean(disk, "data")
    record_running(disk, "data")
    disk.crash(Random(seed))
    assert last_stop(disk, "data") is LastStop.MACHINE_CRASHED


def test_a_killed_process_is_not_a_crash_of_the_machine(disk: SimulatedDisk) -> None:
    record_running(disk, "data")
    disk.kill()
    assert last_stop(disk, "data") is LastStop.PROCESS_CRASHED


@pytest.mark.parametrize("seed", range(10))
@pytest.mark.parametrize("steps", range(1, 9))
@pytest.mark.parametrize("clean", [False, True])
def test_a_power_cut_during_a_start_is_no_reason_to_trust(
    disk: SimulatedDisk, clean: bool, steps: int, seed: int
) -> None:
    record_running(disk, "data")
    if clean:
        record_clean(disk, "data")
    disk.crash(Random(seed))
    cut_after(disk, steps)
    disk.crash(Random(seed))
    # Until the clean file is gone for good nothing was written, so that either answer is right.
    allowed = {LastStop.MACHINE_CRASHED, LastStop.CLEAN} if clean and steps <= 7 else {LastStop.MACHINE_CRASHED}
    assert last_stop(disk, "data") in allowed


@pytest.mark.parametrize(
    ("stop", "kept"),
    [
        (LastStop.CLEAN, [(1, 1)]),
        (LastStop.PROCESS_CRASHED, [(1, 1)]),
        (LastStop.MACHINE_CRASHED, []),
        (LastStop.NEVER_RAN, []),
        (LastStop.KEEPS_CRASHING, []),
        (LastStop.KEEPS_BEING_KILLED, [(1, 1)]),
    ],
)
def test_only_trusted_environments_are_kept(stop: LastStop, kept: list[tuple[int, int]]) -> None:
    stores = scratch_stores()
    stores.open(1, 1).close()
    disk = SimulatedDisk()
    disk.make_directory("data")
    disk.open("data/crash", create=True).close()
    start_on(stores, stop, disk)
    assert stores.existing() == kept


def begin_life(disk: SimulatedDisk) -> LastStop:
    stop = last_stop(disk, "data")
    record_running(disk, "data")
    count_start(disk, "data", stop)
    return stop


def test_a_process_that_keeps_crashing_trusts_its_stores_no_more(disk: SimulatedDisk) -> None:
    stops = []
    for _ in range(2 * UNSTEADY_MAX + 2):
        stops.append(begin_life(disk))
        disk.kill()
    again = [LastStop.PROCESS_CRASHED] * (UNSTEADY_MAX - 1) + [LastStop.KEEPS_CRASHING]
    assert stops == [LastStop.NEVER_RAN, *again, *again, LastStop.PROCESS_CRASHED]


@pytest.mark.parametrize(("fails", "stop"), [(False, LastStop.KEEPS_BEING_KILLED), (True, LastStop.KEEPS_CRASHING)])
def test_only_a_failure_of_its_own_speaks_against_the_stores(tmp_path, fails, stop):
    disk, folder = UnsyncedDisk(), str(tmp_path)
    record_running(disk, folder)
    (tmp_path / "crash").touch()
    for _ in range(UNSTEADY_MAX):
        assert last_stop(disk, folder) is LastStop.PROCESS_CRASHED
        assert not (tmp_path / "crash").read_text(), "an error alone needs no check of all pages"
        count_start(disk, folder, LastStop.PROCESS_CRASHED)
        if fails:
            record_failure(disk, folder, ValueError("a bad row"))
    assert last_stop(disk, folder) is stop


def test_a_life_that_lasted_and_a_clean_stop_are_no_part_of_that(disk: SimulatedDisk) -> None:
    for _ in range(2 * UNSTEADY_MAX):
        begin_life(disk)
        record_steady(disk, "data")
        disk.kill()
        assert last_stop(disk, "data") is LastStop.PROCESS_CRASHED
    for _ in range(2 * UNSTEADY_MAX):
        begin_life(disk)
        record_clean(disk, "data")
        disk.kill()
        assert last_stop(disk, "data") is LastStop.CLEAN


def test_a_volume_that_was_mounted_again_is_trusted_only_after_a_clean_stop(disk: SimulatedDisk) -> None:
    record_running(disk, "data")
    disk.mounts += 1
    assert last_stop(disk, "data") is LastStop.MACHINE_CRASHED
    record_clean(disk, "data")
    assert last_stop(disk, "data") is LastStop.CLEAN


def test_data_without_a_mount_mark_is_judged_by_the_boot_alone(disk: SimulatedDisk) -> None:
    record_running(disk, "data")
    disk.remove("data/mount")
    assert last_stop(disk, "data") is LastStop.PROCESS_CRASHED
