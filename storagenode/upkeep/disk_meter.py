"""Measures where the bytes of a node's folder are, when an operator or Prometheus asks. Until then it does nothing.

A measurement lists the folder in a thread, and reads a few pages of stores that have changed. `space/usage.py` turns
both into bytes by table and kind.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from functools import partial
from typing import Final, NamedTuple

import msgspec

from trizone.cluster.catalog.splits import shown_name
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.disk_use import WAIT_S, NodeDiskUse, in_order
from trizone.storagenode.core.store_errors import DAMAGE, StoreError
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.space.usage import ReplicaBytes, folder_use, key_ranges
from trizone.storagenode.state.changes.readers import STREAM, Reader, table_readers
from trizone.storagenode.storage.paging.lookups import IN_MEMORY

FRESH_S: Final = 1.0
FRESH_S_PER_REPLICA: Final = 0.01
"""A measurement is used again for `FRESH_S` and this much more, which bounds its share of the CPU."""
STALE_S: Final = 120.0
"""So long after that, it is not shown even in place of one that takes too long."""
RESAMPLED_MAX: Final = 32
"""So many changed stores are sampled again in one measurement. The others keep their shares of a current size."""

_log = logging.getLogger(__name__)


class _StoreShares(NamedTuple):
    """A store's shares by kind, and its `state` and pages in use at the time `at`."""

    state: tuple[int, int]
    live: int
    at: float
    shares: Mapping[str, float]


class DiskMeter:
    """A node's latest measurement. `list_sizes` is `Seams.list_sizes`."""

    def __init__(self, parts: NodeParts, list_sizes: Callable[[str], Mapping[str, int]] | None) -> None:
        self._parts = parts
        self._list_sizes = list_sizes
        self._sampled: dict[int, _StoreShares] = parts.replicas.notes()
        self._running: asyncio.Task[None] | None = None
        self._latest: NodeDiskUse | None = None
        self._fresh_until = float("-inf")

    @property
    def latest(self) -> NodeDiskUse | None:
        """The last measurement, if it is recent."""
        return self._latest if self._parts.clock.boottime() < self._fresh_until + STALE_S else None

    async def refresh(self, wait_s: float) -> None:
        """Begin a measurement unless the last one is fresh, and wait so long for it."""
        if self._list_sizes is None or self._parts.clock.boottime() < self._fresh_until:
            return
        if self._running is None or self._running.done():
            self._running = self._parts.tasks.restarting("disk use", partial(self._measure, self._list_sizes))
        await asyncio.wait((self._running,), timeout=wait_s)

    async def serve(self, cluster_id: bytes) -> bytes:
        """Node/DiskUse: a recent measurement, or nothing."""
        if cluster_id != self._parts.settings.cluster_id.encode():
            return b""
        await self.refresh(WAIT_S)
        return b"" if (latest := self.latest) is None else msgspec.json.encode(latest)

    async def _measure(self, list_sizes: Callable[[str], Mapping[str, int]]) -> None:
        parts = self._parts
        for hosted in self._due():
            await self._sample(hosted)
        topology, logged, replicas = parts.topology(), parts.log.kept_bytes(), {}
        for hosted in parts.replicas:
            known = self._sampled.get(hosted.partition_id)
            shares = {"items": 1.0} if known is None else known.shares
            replicas[hosted.partition_id, hosted.replica.replica] = ReplicaBytes(
                _owner(topology, hosted.table_id), _live_bytes(hosted), shares, logged[hosted.partition_id]
            )

        def measure() -> NodeDiskUse:
            kinds, tables = folder_use(list_sizes(parts.settings.data), replicas)
            by_table = {name: in_order(tables[name]) for name in sorted(tables)}
            return NodeDiskUse(parts.settings.name, kinds.total(), parts.space.free, in_order(kinds), by_table)

        self._latest = await parts.executor.run(measure)
        self._fresh_until = parts.clock.boottime() + FRESH_S + FRESH_S_PER_REPLICA * len(replicas)

    def _due(self) -> list[HostedReplica]:
        """Return the replicas that were never sampled, and of the changed ones those whose size has changed most."""
        new, changed = [], []
        for hosted in filter(_has_file, self._parts.replicas):
            if (known := self._sampled.get(hosted.partition_id)) is None:
                new.append(hosted)
            elif known.state != _state(hosted):
                changed.append((-abs(_live_bytes(hosted) - known.live), known.at, hosted))
        changed.sort(key=lambda each: each[:2])
        return new + [hosted for _, _, hosted in changed[:RESAMPLED_MAX]]

    async def _sample(self, hosted: HostedReplica) -> None:
        """Note the shares of a replica's store. After an error it keeps the former ones; the scrub finds damage."""
        if not _has_file(hosted):
            return
        store, table = hosted.store, self._parts.topology().table(hosted.table_id)
        readers = hosted.partition.readers.all
        if table is not None and not hosted.partition.applied_schema:  # locked or halted, so the cursors are not loaded
            kinds = [STREAM] if table.stored_streams else [each.kind for each in table_readers(table)]
            readers = [Reader(kind, "", 0) for kind in kinds]
        ranges = key_ranges(readers, is_index=table is not None and bool(table.index_of))
        state, live = _state(hosted), _live_bytes(hosted)
        try:
            with closing(store.pin()) as pinned:
                found = await self._parts.executor.run(partial(pinned.range_shares, [key for key, _ in ranges[1:]]))
        except (OSError, StoreError, *DAMAGE) as error:
            _log.debug("the pages of partition %d cannot be sampled: %s", hosted.partition_id, error)
            return
        shares: dict[str, float] = defaultdict(float)
        for (_, kind), share in zip(ranges, found, strict=True):
            shares[kind] += share
        if not hosted.dropped:
            self._sampled[hosted.partition_id] = _StoreShares(state, live, self._parts.clock.boottime(), shares)


def _has_file(hosted: HostedReplica) -> bool:
    """Return whether the replica's store is open on the disk."""
    return not hosted.dropped and not hosted.lifecycle.has_failed_sync and hosted.store.pages is not IN_MEMORY


def _state(hosted: HostedReplica) -> tuple[int, int]:
    """Return a value that changes with the store's rows."""
    return hosted.lifecycle.swaps, hosted.store.applied().position


def _live_bytes(hosted: HostedReplica) -> int:
    """Return the size of the store's pages in use. A store that cannot tell has no known free ones."""
    with suppress(StoreError):
        if _has_file(hosted):
            return hosted.store.space().live
    return 1 << 62


def _owner(topology: Topology, table_id: int) -> str:
    """Return the name under which a table's bytes are shown. A global index counts for its base table."""
    table = topology.table(table_id)
    if table is not None and table.index_of:
        table = topology.table(table.index_of)
    if table is None:
        return "(deleted)"
    return f"({table.internal})" if table.internal else shown_name(topology, table)
