"""The counters of a block device, which include all programs (Linux, Documentation/block/stat.rst)."""

import os
import time
from pathlib import Path
from typing import NamedTuple

SECTOR_BYTES = 512


class DeviceReading(NamedTuple):
    """The counters at the monotonic time `at`. On a device that never flushes, each completed write is a sync."""

    at: float
    in_flight: int
    syncs: int
    written_bytes: int
    discarded_bytes: int = 0
    reads: int = 0
    writes: int = 0


def read_device(folder: Path) -> DeviceReading | None:
    """Return the counters of the whole disk that has the folder, or None if it has none, as with tmpfs."""
    number = folder.stat().st_dev
    device = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}")
    try:
        path = device / ("../stat" if (device / "partition").exists() else "stat")
        fields = dict(enumerate(map(int, path.read_text().split())))
    except OSError:
        return None
    return DeviceReading(
        at=time.monotonic(),
        in_flight=fields[8],
        syncs=fields.get(15) or fields[4],
        written_bytes=SECTOR_BYTES * fields[6],
        discarded_bytes=SECTOR_BYTES * fields.get(13, 0),
        reads=fields[0],
        writes=fields[4],
    )
