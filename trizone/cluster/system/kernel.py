"""What the kernel tells about the machine: its boot, its clock, its cores and its memory."""

from __future__ import annotations

import ctypes
import os
import time
from functools import cache
from pathlib import Path
from typing import Any

BOOT_CLOCK: int = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC_RAW)
"""A clock that advances during sleep. On macOS the raw one does, and `time.monotonic` does not (clock_gettime(3))."""
KERNEL_FOLDERS = (Path("/dev"), Path("/proc"))
"""They hold devices and the state of processes, and no files of users."""
_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
_TIME_NAMESPACE = "/proc/self/ns/time"


def c_function(name: str) -> Any:
    """A function of the C library, or None if it has none of this name."""
    return getattr(ctypes.CDLL(None, use_errno=True), name, None)


@cache
def has_proc() -> bool:
    """Whether /proc describes the processes."""
    return os.path.exists("/proc/self/fd")


def kernel_boot_id() -> str:
    """The kernel's random id of this boot; empty where a sandbox hides it.

    The time of the boot is no substitute: it moves with the clock, and may repeat on a machine that has lost its clock.
    """
    try:
        return _BOOT_ID.read_text().strip()
    except OSError:
        return boot_session()


def boot_clock_id() -> str:
    """An id of this process's boot clock; empty where a sandbox hides the boot.

    A time namespace has a clock of its own, which stands still between a container's checkpoint and its restore.
    """
    if not (boot_id := kernel_boot_id()):
        return ""
    try:
        return f"{boot_id} {os.readlink(_TIME_NAMESPACE)}"
    except OSError:
        return boot_id


def boot_session() -> str:
    """The id that macOS draws at each boot; empty elsewhere."""
    if (read := c_function("sysctlbyname")) is None:
        return ""
    value = ctypes.create_string_buffer(64)
    size = ctypes.c_size_t(len(value))
    failed = read(b"kern.bootsessionuuid", value, ctypes.byref(size), None, ctypes.c_size_t(0))
    return "" if failed else value.value.decode()


def usable_cores() -> set[int]:
    """The numbers of the cores that this process may run on."""
    return os.sched_getaffinity(0) if hasattr(os, "sched_getaffinity") else set(range(os.cpu_count() or 1))


def usable_memory(cgroups: Path = Path("/sys/fs/cgroup"), membership: str = "/proc/self/cgroup") -> int:
    """The bytes that this process and its page cache may take: the machine's, or its cgroups' lowest limit."""
    limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    for line, *_ in _rows(membership):
        _, controllers, path = line.split(":", 2)
        if controllers in ("", "memory"):  # version 2 names no controllers
            name, own = "memory.limit_in_bytes" if controllers else "memory.max", Path(path.lstrip("/"))
            files = (cgroups / controllers / group / name for group in (own, *own.parents))
            limits += (int(row[0]) for file in files for row in _rows(str(file)) if row[0].isdigit())
    return min(limits)


def idle_seconds() -> float:
    """How long the usable cores were idle or waited for a disk, in total; 0 without /proc."""
    cores = {f"cpu{number}" for number in usable_cores()}
    # A core's row is: name, user, nice, system, idle, iowait, ... in clock ticks.
    return sum(int(row[4]) + int(row[5]) for row in _rows("/proc/stat") if row[0] in cores) / os.sysconf("SC_CLK_TCK")


def runnable_seconds() -> float:
    """How long the main thread ran or waited for a core; 0 without /proc."""
    # The row begins with the nanoseconds on a core, and those in the run queue.
    return sum(int(row[0]) + int(row[1]) for row in _rows("/proc/self/schedstat")) / 1e9


def _rows(path: str) -> list[list[str]]:
    try:
        return [line.split(maxsplit=6) for line in Path(path).read_text().splitlines() if line]
    except OSError:
        return []


def core_wait_seconds() -> float:
    """Return for how long the calling thread has been ready to run without a core; 0 where that is unknown."""
    try:
        return int(Path("/proc/thread-self/schedstat").read_bytes().split()[1]) / 1e9
    except (OSError, IndexError, ValueError):
        return 0.0
