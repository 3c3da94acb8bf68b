"""Measures a node's stores for the rule in `space/growth.py`, remembers its verdict, and tells the node's peers.

The *room to recover* is what a compaction, repair or split of the largest store needs. A node *enforces* it only once
it has had it, so that an upgrade refuses nothing. A new node has it from the start, and any other then writes the
file `room`. That also holds the tables' *ceilings*: the sizes from which they are *blamed* for a crowded disk.

The stores are measured when a good part of the slack may be gone, so a disk with ample space costs nothing.
"""

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final

import msgspec

from trizone.cluster import ledger
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import read_file, replace_file
from trizone.cluster.wire import node_pb2
from trizone.storagenode.replicas.health import WHOLE
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.space.disk_space import RETRY_SECONDS
from trizone.storagenode.space.growth import Ceiling, GrowthJudge, StoreSize, budget_of

FILE_NAME: Final = "room"
QUIET_INTERVAL_S: Final = 2.0
"""A crowded disk is measured this often even if nothing is written."""
BURST_BYTES: Final = 256 << 20
BURST_INTERVAL_S: Final = 0.025
"""With so few free bytes, the log's growth is looked at this often."""
COST_PER_BYTE: Final = 8
"""A byte that is logged or stored costs at most half of this in slack: itself, a pinned page, and two copies."""

_log = logging.getLogger(__name__)


class RecoveryRoom:
    """The room of one node. Creating it blocks. `watch` must follow each measurement of the free space."""

    def __init__(self, parts: NodeParts, disk: Disk, report_soon: Callable[[], None]) -> None:
        self._parts = parts
        self._disk = disk
        self._report_soon = report_soon
        self._saved = _load(disk, parts.settings.data)
        if self._saved is None and parts.identity.began_with_room:
            self._saved = {}
        self._has_had_room = self._saved is not None
        self._judge = GrowthJudge(self._saved or {})
        self._is_saving = self._watches_bursts = False
        self._is_in_doubt = True  # whether the last measurement may be outdated even without writes
        self._watched_at = self._measured_at = -inf
        self._free = self._logged = 0  # at the last measurement
        self._publish()

    @property
    def _is_enforced(self) -> bool:
        return self._has_had_room and self._parts.settings.keep_room_to_recover

    @property
    def _fears_bursts(self) -> bool:
        space = self._parts.space
        return space.free < BURST_BYTES and not space.short

    def watch(self, now: float) -> None:
        """Measure the stores and judge the tables, if that is due."""
        space = self._parts.space
        used = max(self._free - space.free, 0) + self._parts.flusher.flushed_bytes - self._logged
        is_due = self._is_in_doubt and now - self._measured_at >= QUIET_INTERVAL_S
        if is_due or (used and (used * COST_PER_BYTE > space.budget.slack or self._judge.ceilings)):
            self._measure(space.free, now)
        self._watched_at = now
        if not self._watches_bursts and self._fears_bursts:
            self._watches_bursts = True
            self._parts.tasks.essential(self._watch_bursts())

    async def _watch_bursts(self) -> None:
        """Measure between two calls of `watch` too, while a bulk load could cross the whole margin in that time."""
        parts = self._parts
        while self._fears_bursts:
            budget, logged = parts.space.budget, parts.flusher.flushed_bytes - self._logged
            if logged >= max(budget.allowance, budget.slack // COST_PER_BYTE):
                self._measure(self._disk.free(parts.settings.data), parts.clock.boottime())
            await asyncio.sleep(BURST_INTERVAL_S)
        self._watches_bursts = False

    def _measure(self, free: int, now: float) -> None:
        parts, space, topology = self._parts, self._parts.space, self._parts.topology()
        since = max(self._watched_at, self._measured_at)
        self._measured_at, self._free, self._logged = now, free, parts.flusher.flushed_bytes
        stores = [self._size_of(hosted, topology) for hosted in parts.replicas if not hosted.replica.log_only]
        free += space.trash_bytes - parts.settings.disk_reserve_bytes
        log = parts.log.segment_offsets().get(parts.log.current_segment, 0)
        is_crowded = space.is_crowded
        budget = space.budget = budget_of(stores, free=free, log=log, keeps_room=parts.settings.keep_room_to_recover)
        space.log_share = log / max(budget.log_room, 1)
        is_settled = all(each.is_settled for each in stores)
        self._has_had_room |= budget.slack >= 0 and is_settled
        if self._is_enforced:
            self._judge.observe(stores, budget, since, now)
        self._is_in_doubt = space.is_crowded or space.log_yields or bool(self._judge.ceilings) or not is_settled
        if space.is_crowded != is_crowded:
            self._report_soon()
        self._publish()
        if self._has_had_room and self._judge.ceilings != self._saved and not self._is_saving:
            self._is_saving = True
            parts.tasks.essential(self._save())

    def _size_of(self, hosted: HostedReplica, topology: Topology) -> StoreSize:
        table = topology.table(hosted.table_id)
        owner = hosted.table_id if table is None else table.index_of or table.id
        if not hosted.allows(StorePurpose.RELEASE):  # it has no rows, or is about to get others
            return StoreSize(hosted.partition_id, owner, 0, 0, is_settled=False)
        file, live = hosted.store.space()
        is_shared = table is not None and table.internal == ledger.PURPOSE
        return StoreSize(hosted.partition_id, owner, file, live, hosted.health == WHOLE, is_shared)

    def _publish(self) -> None:
        """Tell the peers which tables are blamed, if that has changed."""
        parts, topology = self._parts, self._parts.topology()
        blamed = self._judge.blamed if self._is_enforced else frozenset()
        if blamed == (before := parts.peers.blamed.own):
            return
        parts.peers.blamed.tell(blamed)
        for id_ in sorted(before - blamed):
            table = topology.table(id_)
            _log.warning("table %s no longer fills the disk of %s", table.name if table else id_, parts.settings.data)
        for id_ in sorted(blamed - before):
            table = topology.table(id_)
            _log.warning("table %s fills the disk of %s", table.name if table else id_, parts.settings.data)
            # The partitions that feed an index or the ledger may have no replica here.
            feeding = topology.partitions.values() if table and table.internal else topology.partitions_of(id_)
            for node in {place.node for partition in feeding for place in partition.replicas}:
                if node != parts.identity.node:
                    parts.peers.meet(node)
        if self._measured_at > -inf:
            self._report_soon()

    async def _save(self) -> None:
        parts = self._parts
        while (ceilings := dict(self._judge.ceilings)) != self._saved:
            write = partial(replace_file, self._disk, parts.settings.data, FILE_NAME, msgspec.json.encode(ceilings))
            try:
                if not parts.settings.ephemeral:
                    await parts.executor.run(write)
                self._saved = ceilings
            except OSError:
                await asyncio.sleep(RETRY_SECONDS)
        self._is_saving = False

    def report(self) -> node_pb2.RoomReport | None:
        """Return what auto-admin and the status need to know, or None if all is well."""
        space, blamed = self._parts.space, self._parts.peers.blamed.own
        if not (self._parts.settings.keep_room_to_recover and (space.is_crowded or blamed)):
            return None
        needed = space.budget.needed + space.budget.margin
        return node_pb2.RoomReport(needed_bytes=needed, is_enforced=self._is_enforced, blamed=sorted(blamed))


def _load(disk: Disk, folder: str) -> dict[int, Ceiling] | None:
    """Return the saved ceilings, or None without the file. A damaged file has no ceilings."""
    if not disk.exists(f"{folder}/{FILE_NAME}"):
        return None
    with suppress(OSError, msgspec.DecodeError):
        return msgspec.json.decode(read_file(disk, f"{folder}/{FILE_NAME}") or b"", type=dict[int, Ceiling])
    return {}
