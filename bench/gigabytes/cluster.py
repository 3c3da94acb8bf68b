"""The measured cluster: starts, stops, power cuts and lost disks."""

import os
import shutil
import signal
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path

from bench.gigabytes.usage import Meter, files_in, run_file
from bench.harness.server import running_cluster
from trizone.toolkit.client import connect
from trizone.toolkit.client.status_model import PartitionStatus

DEADLINE_S = 4 * 3_600.0
POLL_S = 0.1


def wait_until(condition: Callable[[], object], what: str, poll_s: float = POLL_S) -> None:
    """Poll until the condition holds, less often as time passes, so that it costs little. Exit if it never does."""
    began = time.monotonic()
    while not condition():
        if (waited := time.monotonic() - began) > DEADLINE_S:
            sys.exit(f"The benchmark has waited {DEADLINE_S:.0f} s for {what}.")
        time.sleep(max(poll_s, min(waited / 50, 1.0)))


def evict(folder: Path) -> None:
    """Sync a stopped node's files, and take them out of the page cache."""
    for path in files_in(folder):
        with path.open("rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class RunningCluster:
    """The cluster of `trizone up` in the folder `data`, whoever has started it."""

    def __init__(self, data: Path, endpoint: str = "") -> None:
        self.data = data
        self.client = connect(data)
        self.meter = Meter(data)
        self.endpoint = endpoint

    @property
    def nodes(self) -> list[Path]:
        """The storage nodes' directories."""
        return sorted(path for path in (self.data / "nodes").iterdir() if path.is_dir())

    def lose_disk(self, node: Path) -> None:
        """Empty a node's directory, and kill it. The launcher starts it again."""
        (pid,) = [each["pid"] for each in run_file(self.data)["processes"] if each["name"] == node.name]
        _send(signal.SIGSTOP, [pid])
        try:
            shutil.rmtree(node)
        finally:
            _send(signal.SIGKILL, [pid])

    def partitions(self) -> list[PartitionStatus]:
        """Return the partitions that serve items."""
        return list(self.client.status().partitions)

    def catching_up(self) -> Callable[[], bool]:
        """Return a check that every partition has three working replicas, which have applied all that is there now."""
        wanted: dict[int, int] = {}

        def is_done() -> bool:
            partitions = self.partitions()
            for each in partitions:
                if each.leader:
                    wanted.setdefault(each.partition, max(replica.position or 0 for replica in each.replicas))
            return bool(partitions) and all(
                each.state == "ok"
                and each.leader
                and all((replica.applied or 0) >= wanted[each.partition] for replica in each.replicas)
                for each in partitions
            )

        return is_done


class Cluster(RunningCluster):
    """Starts and stops `trizone up` from the folder `source`, with three storage nodes."""

    def __init__(self, data: Path, source: Path, settings: Sequence[str]) -> None:
        super().__init__(data)
        self._source = source
        self._settings = settings
        self._running = ExitStack()

    def start(self, options: Sequence[str] = ()) -> None:
        """Start all processes with these further options of `trizone up`, and wait until they are ready."""
        arguments = [*(f"--set={setting}" for setting in self._settings), *options]
        endpoint, _ = self._running.enter_context(running_cluster(self.data, arguments, self._source))
        self.endpoint = endpoint.rstrip("/")

    def stop(self) -> None:
        """Stop all processes cleanly."""
        self._running.close()

    def kill(self) -> None:
        """End all processes at one moment, so that none sees another fail."""
        run = run_file(self.data)
        if pids := [each["pid"] for each in run["processes"]]:
            _send(signal.SIGSTOP, pids)
            _send(signal.SIGKILL, [run["launcher"], *pids])
        self.stop()
        wait_until(lambda: all(map(_has_ended, pids)), "the processes to end")
        (self.data / "run.json").unlink(missing_ok=True)

    def cut_power(self) -> None:
        """Leave what a node sees after a power cut: no clean stop, another boot id, and nothing in the page cache.

        Unsynced writes are kept, so this shows how long recovery takes, and not that it is safe.
        """
        self.kill()
        for node in self.nodes:
            (node / "boot").write_text("another boot\n")
            evict(node)


def _send(number: signal.Signals, pids: Sequence[int]) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def _has_ended(pid: int) -> bool:
    """Return whether all threads of a process have ended, so that its files are closed."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return True
    return fields[0] == "Z" and fields[17] == "1"  # state and num_threads: proc(5)
