"""What a cluster's processes use: CPU, reads, writes and memory from /proc (proc(5)), and disk space."""

import json
import os
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import AbstractContextManager, suppress
from pathlib import Path
from typing import Any

from bench.harness.devices import read_device
from bench.harness.sampling import sampling
from bench.harness.server import cpu_seconds, major_faults

SAMPLE_INTERVAL_S = 0.25
NODE = "storagenode"
ROLES = (NODE, "router", "autoadmin")


def run_file(data: Path) -> dict[str, Any]:
    """Return what the launcher of this data directory says about itself, with only the processes that run."""
    try:
        run: dict[str, Any] = json.loads((data / "run.json").read_text())
    except FileNotFoundError:
        return {"processes": []}
    return run | {"processes": [each for each in run["processes"] if each["pid"]]}


def files_in(folder: Path) -> Iterator[Path]:
    """Yield all files below a folder that may be changing."""
    return (Path(parent, name) for parent, _, names in os.walk(folder) for name in names)


def disk_bytes(node: Path) -> Counter[str]:
    """Return the allocated bytes of each file and folder in a node's directory. Hard links count once."""
    sizes, seen = Counter[str](), set()
    for path in files_in(node):
        with suppress(FileNotFoundError):
            if (status := path.stat()).st_ino not in seen:
                seen.add(status.st_ino)
                sizes[path.relative_to(node).parts[0]] += status.st_blocks * 512
    return sizes


def device_bytes(folder: Path) -> int:
    """Sync, and return the bytes that all programs have written to the folder's device; 0 if it does not say."""
    os.sync()
    reading = read_device(folder)
    return reading.written_bytes if reading else 0


class Meter:
    """Follows a cluster's processes through their restarts."""

    def __init__(self, data: Path) -> None:
        self._data = data
        self._lock = threading.Lock()
        self._counters: dict[tuple[str, int], dict[str, float]] = {}
        self._peaks: dict[tuple[str, str], float] = {}

    def sampling(self) -> AbstractContextManager[None]:
        """Sample in the background, to see peaks and the last counters of processes that end."""
        return sampling(self._sample, SAMPLE_INTERVAL_S)

    def totals(self) -> Counter[Any]:
        """Return the sums so far by (role, counter).

        The counters are `cpu` in seconds, and the bytes `passed` to system calls and `written` in the page cache.
        The kernel counts a whole folio, of up to 2 MiB, for each that a write makes dirty. `read` has the bytes
        from the device, `faults` the major page faults, and `loop faults` those of the event loop's thread.
        """
        self._sample()
        totals: Any = Counter()
        with self._lock:
            for (role, _), counters in self._counters.items():
                totals.update({(role, name): value for name, value in counters.items()})
        return Counter(totals)

    def take_peaks(self) -> dict[tuple[str, str], float]:
        """Return the most bytes that one process had since the last call, by (role, `heap` or `mapped`)."""
        self._sample()
        with self._lock:
            peaks, self._peaks = self._peaks, {}
        return peaks

    def _sample(self) -> None:
        with self._lock:
            for process in run_file(self._data)["processes"]:
                with suppress(OSError, KeyError):  # it has just ended
                    role, pid = process["role"], process["pid"]
                    io, status = _numbers(pid, "io"), _numbers(pid, "status")
                    written = io["write_bytes"] - io["cancelled_write_bytes"]
                    self._counters[role, pid] = {
                        "cpu": cpu_seconds([pid]),
                        "written": written,
                        "passed": io["wchar"],
                        "read": io["read_bytes"],
                        "faults": major_faults(pid),
                        "loop faults": major_faults(pid, thread=pid),
                    }
                    for name, field in (("heap", "RssAnon"), ("mapped", "RssFile")):
                        self._peaks[role, name] = max(self._peaks.get((role, name), 0), 1024 * status[field])


def reads_and_faults(used: Counter[Any]) -> str:
    """Describe how much each of the `ROLES` needed the disk, given a difference of `Meter.totals`."""
    read = " / ".join(f"{used[role, 'read'] / 1e6:,.0f}" for role in ROLES)
    faults = " / ".join(f"{used[role, 'faults']:,}" for role in ROLES)
    return f"read {read} MB; major page faults {faults}, with {used[NODE, 'loop faults']:,} on the nodes' loops"


def _numbers(pid: int, name: str) -> dict[str, int]:
    rows = (line.split() for line in Path(f"/proc/{pid}/{name}").read_text().splitlines())
    return {row[0].rstrip(":"): int(row[1]) for row in rows if len(row) > 1 and row[1].isdigit()}
