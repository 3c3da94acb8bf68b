"""The cluster under load, and what it costs: CPU time of all its processes, from /proc."""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from trizone.toolkit.local.discovery import find_directory
from trizone.toolkit.local.ports import HOST

READY = "Trizone is ready at "
IDLE_S, IDLE_CORES, SETTLE_S = 0.1, 0.25, 20.0


@contextmanager
def exiting_on_sigterm() -> Iterator[None]:
    """SIGTERM unwinds the stack, so that it leaves no cluster behind. Also a decorator."""
    before = signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)


@contextmanager
def running_cluster(
    data: Path, arguments: Sequence[str] = (), source: Path | None = None
) -> Iterator[tuple[str, list[int]]]:
    """A cluster over this data directory, stopped cleanly at the end: its endpoint and the ids of its processes.

    `source`: the folder of another version of Trizone.
    """
    command = [sys.executable, "-m", "trizone", "up", "--port", "0", *arguments]
    is_temporary = "--ephemeral" in arguments or "--single-process" in arguments
    command += [] if is_temporary else ["--data", str(data)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, cwd=source) as up:
        try:
            assert up.stdout is not None
            line = next((line for line in up.stdout if line.startswith(READY)), None)
            if line is None:
                sys.exit("The cluster did not start.")
            endpoint = line.removeprefix(READY).split()[0]
            if is_temporary:
                data = find_directory(HOST, urlsplit(endpoint).port or 0) or data
            elif "--only" in arguments:
                data /= arguments[arguments.index("--only") + 1]
            yield endpoint, [process["pid"] for run in run_files(data) for process in run["processes"]] or [up.pid]
        finally:
            up.send_signal(signal.SIGINT)
            up.communicate()  # after Ctrl-C, leaving the block would not wait


def run_files(data: Path) -> list[dict[str, Any]]:
    """Return the content of a running cluster's run.json, or of each region's in the order of their names."""
    paths = [*data.glob("run.json"), *sorted(data.glob("*/run.json"))]
    return [{"processes": []} | json.loads(path.read_text()) for path in paths]


@contextmanager
def started_cluster(arguments: Sequence[str], source: Path | None = None) -> Iterator[tuple[str, list[int], Path]]:
    """A cluster of its own on the disk of the temporary folder: its endpoint, the ids of its processes and its data."""
    with tempfile.TemporaryDirectory(prefix="trizone-bench-") as folder:
        data = Path(folder, "data")
        with running_cluster(data, arguments, source) as (endpoint, pids):
            yield endpoint, pids, data


def impairments(data: Path) -> list[str]:
    """Return the lines in which nodes of this data directory have logged that they became impaired."""
    logs = (path.read_text(errors="replace") for path in data.glob("logs/*.log"))
    return [line for log in logs for line in log.splitlines() if " is impaired (" in line]


def cpu_seconds(pids: Iterable[int]) -> float:
    """User and system time that these processes have used so far."""
    return sum(cpu_by_process(pids))


def machine_cpu_seconds() -> float:
    """Return the user and system time that all programs have used so far, and what the hypervisor has withheld."""
    user, nice, system, *_, stolen = Path("/proc/stat").read_text().split()[1:9]  # proc(5)
    return (int(user) + int(nice) + int(system) + int(stolen)) / os.sysconf("SC_CLK_TCK")


def settle(pids: Sequence[int], cores_at_rest: float = 0.0) -> float:
    """Wait until the processes have done what a load left behind, such as index updates. The seconds that took."""
    began = time.monotonic()
    while (waited := time.monotonic() - began) < SETTLE_S:
        before = cpu_seconds(pids)
        time.sleep(IDLE_S)
        if cpu_seconds(pids) - before < (IDLE_CORES + cores_at_rest) * IDLE_S:
            break
    return waited


def cpu_by_process(pids: Iterable[int]) -> list[float]:
    """The CPU seconds of each process."""
    stats = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids]
    return [(int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK") for fields in stats]  # utime, stime: proc(5)


def major_faults(pid: int, thread: int | None = None) -> int:
    """Return how often a process, or one thread, has waited for a page. An event loop's thread has the process's id."""
    path = Path(f"/proc/{pid}/task/{thread}/stat" if thread else f"/proc/{pid}/stat")
    return int(path.read_text().rpartition(")")[2].split()[9])  # majflt: proc(5)


def megabytes(pids: Iterable[int]) -> float:
    """Memory of these processes: proportional set sizes, so that what they share counts once."""
    return sum(_proportional_kilobytes(pid) for pid in pids) / 1024


def anonymous_megabytes(pids: list[int]) -> float:
    """Memory without the stores' mapped files (proc(5))."""
    lines = (line for pid in pids for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    return sum(int(line.split()[1]) for line in lines if line.startswith("RssAnon:")) * 1024 / 1e6


def _proportional_kilobytes(pid: int) -> int:
    lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()  # proc(5)
    return next(int(line.split()[1]) for line in lines if line.startswith("Pss:"))
