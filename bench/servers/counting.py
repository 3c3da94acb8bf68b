"""What the three nodes and their volumes have used."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from bench.harness.sampling import sampling
from bench.harness.server import anonymous_megabytes, cpu_seconds, major_faults
from bench.servers.cluster import ServerCluster
from bench.servers.traced_node import CAUSES, PREFIX
from bench.servers.volumes import COUNTERS, VolumeControl

SAMPLE_INTERVAL_S = 0.25


class NodeCounters:
    """Sums over the nodes. Create it just before they start, so that all of its counts begin there."""

    def __init__(self, cluster: ServerCluster, volumes: Sequence[VolumeControl]) -> None:
        self.cluster = cluster
        self._volumes = volumes
        self._before_start = self._volume_counts()
        self._seen_events: dict[str, float] = {}

    def take_events(self) -> dict[str, float]:
        """Return the checkpoints, impairments and changes of leader since the last call."""
        before, self._seen_events = self._seen_events, self._events()
        return _difference(self._seen_events, before)

    def usage(self) -> dict[str, float]:
        """Return the time, the volumes' counters, the CPU time and the loops' faults since the start."""
        self.cluster.require_alive()
        pids = self.cluster.node_pids
        processes = {"cpu_s": cpu_seconds(pids), "loop_faults": sum(major_faults(pid, thread=pid) for pid in pids)}
        processes["admin_cpu_s"] = cpu_seconds([self.cluster.admin_pid])
        return _difference(self._volume_counts(), self._before_start) | processes

    @contextmanager
    def counting(self, *, from_start: bool = False) -> Iterator[dict[str, float]]:
        """Yield a dictionary that afterwards has the block's usage, a node's highest heap, and all new events.

        With `from_start`, the usage includes the start.
        """
        before = {} if from_start else self.usage()
        found = {"heap_mb": self._heap_mb()}

        def sample() -> None:
            found["heap_mb"] = max(found["heap_mb"], self._heap_mb())

        with sampling(sample, SAMPLE_INTERVAL_S):
            yield found
        found |= _difference(self.usage(), before) | self.take_events()

    def _volume_counts(self) -> dict[str, float]:
        counts = {name: sum(getattr(volume, name) for volume in self._volumes) for name in COUNTERS}
        return counts | {"seconds": time.monotonic()}

    def _events(self) -> dict[str, float]:
        logs = "".join(map(self.cluster.log, self.cluster.nodes))
        changes = {cause: logs.count(PREFIX + cause) for cause in CAUSES}
        checkpoints = sum(self.cluster.metric("snapshots_taken_total"))
        return {"checkpoints": checkpoints, "impairments": logs.count(" is impaired ("), **changes}

    def _heap_mb(self) -> float:
        return max(anonymous_megabytes([pid]) for pid in self.cluster.node_pids)


def _difference(after: dict[str, float], before: dict[str, float]) -> dict[str, float]:
    return {name: value - before.get(name, 0) for name, value in after.items()}
