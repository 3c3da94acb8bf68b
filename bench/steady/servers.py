"""Starts the servers that take turns, and fills them with items."""

import os
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import NamedTuple

from bench.gigabytes.cluster import RunningCluster
from bench.gigabytes.usage import ROLES, files_in
from bench.harness.calls import prepare
from bench.harness.etcd import started_etcd
from bench.harness.modes import MODES, with_partitions
from bench.harness.server import cpu_seconds, settle
from bench.steady.generating import fill, flags_for_endpoint, flags_for_etcd
from bench.steady.items import TABLE, VersionedItems, random_text

STORE_FILES = ("data.mdb", "db")
"""The names of Trizone's and of etcd's."""
READ_BYTES = 4 << 20


class Version(NamedTuple):
    """A checkout of Trizone, with its flags of `trizone up`."""

    name: str
    source: Path
    flags: Sequence[str] = ()


@dataclass(frozen=True)
class Server:
    """A filled server. `flags` are the generator's, and the CPU is that of all processes. etcd has no `cluster`."""

    name: str
    data: Path
    items: VersionedItems
    flags: Callable[[], list[str]]
    cpu_seconds: Callable[[], float]
    cluster: RunningCluster | None = None

    def warm(self) -> None:
        """Read the stores into memory, in single pages as a server would. Some machines evict what has been idle."""
        for path in files_in(self.data):
            if path.name in STORE_FILES:
                with suppress(FileNotFoundError), path.open("rb", buffering=0) as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
                    while file.read(READ_BYTES):
                        pass


@contextmanager
def filled_trizone(version: Version, mode: str, count: int, partitions: int) -> Iterator[Server]:
    """Run a cluster whose table has `count` items, and splits only on request."""
    flags = [*with_partitions(partitions), "--set", "splits_at_once=0", *version.flags]
    with MODES[mode](flags, version.source) as (endpoint, pids, data):
        cluster = RunningCluster(data, endpoint.rstrip("/"))
        prepare(cluster.endpoint, TABLE)
        reach = partial(flags_for_endpoint, cluster.endpoint)
        items = _filled(data.parent, reach(), count, pids)
        yield Server(version.name, data, items, reach, partial(_cluster_cpu_seconds, cluster), cluster)


@contextmanager
def filled_etcd(executable: str, mode: str, count: int) -> Iterator[Server]:
    """Run three members of etcd that have `count` items."""
    with (
        tempfile.TemporaryDirectory(prefix="trizone-bench-") as folder,
        started_etcd(executable, Path(folder), is_deployed=mode == "deployed") as etcd,
    ):
        reach = partial(flags_for_etcd, etcd)
        items = _filled(Path(folder), reach(), count, etcd.pids)
        yield Server(f"etcd {etcd.version}", Path(folder), items, reach, partial(cpu_seconds, etcd.pids))


def _filled(folder: Path, flags: Sequence[str], count: int, pids: Sequence[int]) -> VersionedItems:
    items = VersionedItems(folder, count, random_text())
    fill(flags, items, count)
    settle(pids)
    os.sync()
    return items


def _cluster_cpu_seconds(cluster: RunningCluster) -> float:
    """Return the CPU of all processes, including that of a node which has been replaced."""
    totals = cluster.meter.totals()
    return sum(totals[role, "cpu"] for role in ROLES)
