"""Finds the disk's *stalls*: long periods in which it has requests and completes no sync.

A stall is the disk's own if little was written or discarded. Otherwise it is ours, provided that the machine is quiet.
"""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

from bench.harness.devices import DeviceReading, read_device
from bench.harness.sampling import sampling

SAMPLE_INTERVAL_S = 0.02
STALL_S = 0.1
LOOK_BACK_S = 0.1
"""A sync also waits for what the device has taken into its cache just before."""
LITTLE_BYTES = 4_000_000


class DiskStall(NamedTuple):
    """One stall, on the monotonic clock, with the bytes of that period and of the moments before it."""

    began: float
    ended: float
    written_bytes: int
    discarded_bytes: int

    @property
    def milliseconds(self) -> float:
        return 1e3 * (self.ended - self.began)

    @property
    def is_disks_own(self) -> bool:
        return self.written_bytes + self.discarded_bytes < LITTLE_BYTES

    def __str__(self) -> str:
        amounts = f"{self.written_bytes / 1e6:.1f} MB written, {self.discarded_bytes / 1e6:.1f} MB discarded"
        whose = "the disk's own" if self.is_disks_own else "ours"
        return f"no sync for {self.milliseconds:.0f} ms, {amounts}: {whose}"


def find_stalls(readings: Sequence[DeviceReading]) -> Iterator[DiskStall]:
    """Yield the stalls that a series of readings shows."""
    times = [each.at for each in readings]
    for (is_busy, _), group in groupby(readings, lambda each: (each.in_flight > 0, each.syncs)):
        period = [each.at for each in group]
        began, ended = period[0], period[-1]
        if is_busy and ended - began >= STALL_S:
            before = readings[bisect_left(times, began - LOOK_BACK_S)]
            after = readings[min(bisect_left(times, ended) + 1, len(times) - 1)]  # bytes count once they are complete
            written = after.written_bytes - before.written_bytes
            yield DiskStall(began, ended, written, after.discarded_bytes - before.discarded_bytes)


@contextmanager
def watching_disk(folder: Path) -> Iterator[list[DiskStall]]:
    """Sample the folder's device during the block. Afterwards, the list has its stalls."""
    readings: list[DeviceReading] = []
    stalls: list[DiskStall] = []

    def sample() -> None:
        if reading := read_device(folder):
            readings.append(reading)

    with sampling(sample, SAMPLE_INTERVAL_S):
        yield stalls
    stalls += find_stalls(readings)
