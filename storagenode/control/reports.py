"""Builds a storage node's reports to auto-admin: its disk, load, health, catalog version and replicas.

`admin_session.py` sends them. It compares `Reports.state` with that of the last report, to choose between a full
report, one with only the changed replicas, and a sign of life.
"""

import os
from collections.abc import Callable, Mapping
from typing import NamedTuple

from trizone.cluster.catalog.convert import node_to_wire
from trizone.cluster.catalog.record_map import differing, where
from trizone.cluster.catalog.topology import NodePlace, Partition, PartitionState, Topology
from trizone.cluster.encryption.key_hiding import KeyHiding, key_hiding
from trizone.cluster.runtime.cpu import CpuUse
from trizone.cluster.runtime.disk import Volume
from trizone.cluster.wire import common_pb2, node_pb2
from trizone.storagenode.control.replica_reports import ReplicaReports
from trizone.storagenode.core.local_catalog import LocalCatalog
from trizone.storagenode.feeds.propagation import Propagation
from trizone.storagenode.replicas.node_parts import NodeParts

HEARD_SECONDS = 1.0
"""A node that has answered no heartbeat for longer is not reported as heard."""
DISK_STEP = 256 * 2**20
"""Smaller changes in free disk bytes do not trigger a report. On a small disk, the step is 1 % of its size."""


class ReportDelta(NamedTuple):
    """What changed since a report, by partition."""

    changed: frozenset[int]
    gone: tuple[int, ...]
    """There is no replica of these any more."""


class NodeState(NamedTuple):
    """A fingerprint that stays equal while a report would be unchanged, apart from small changes in free disk space."""

    node: object
    replicas: Mapping[int, object]
    """By partition."""

    def since(self, told: NodeState) -> ReportDelta:
        """Return the changes since an earlier state."""
        ids = differing(told.replicas, self.replicas)
        gone = tuple(partition for partition in ids if partition not in self.replicas)
        return ReportDelta(frozenset(ids).difference(gone), gone)


def ordered_drops(topology: Topology, node: int) -> list[tuple[int, int]]:
    """Return the (partition, replica) pairs that the catalog orders `node` to drop."""
    drops: list[tuple[int, int]] = []
    for partition in where(topology.partitions, Partition.has_drop_orders):
        if partition.state is PartitionState.DROPPED:
            drops += [(partition.id, place.replica) for place in partition.replicas if place.node == node]
        else:
            drops += [(partition.id, order.replica) for order in partition.dropping if order.node == node]
    return drops


class Reports:
    """Makes a node's reports."""

    def __init__(
        self,
        parts: NodeParts,
        place: Callable[[], NodePlace],
        catalog: LocalCatalog,
        propagation: Propagation,
        cpu: Callable[[], CpuUse],
        is_encrypted: Callable[[], bool],
        *,
        has_key_service: bool,
        flush_counts: Callable[[], bytes],
        copies: Callable[[], list[node_pb2.CopyReport]],
        room: Callable[[], node_pb2.RoomReport | None],
    ) -> None:
        self._copies = copies
        self._room = room
        self._flush_counts = flush_counts  # for the roll call; the report's field for them is named `stamp`
        self._is_encrypted = is_encrypted
        self._has_key_service = has_key_service
        self._settings = parts.settings
        self._plain = parts.plain
        self._cpu = cpu
        self.replicas = ReplicaReports(parts.clock, parts.replicas, propagation)
        self._identity = parts.identity
        self._copy = parts.copy
        self._place = place
        self._clock = parts.clock
        self._catalog = catalog
        self._space = parts.space
        self._volume = Volume("", 0)  # as of the last report
        self._reserve_bytes = parts.settings.disk_reserve_bytes
        self._peers = parts.peers
        self._replicas = parts.replicas
        self._drops: list[tuple[int, int]] = []
        self._drops_of: Topology | None = None  # the catalog that orders them

    def report(self, news: ReportDelta | None = None) -> node_pb2.Report:
        """Return the node's current state. With `news`, it includes only the replicas that changed."""
        cpu = self._cpu()
        self._volume = self._space.volume
        history = self._catalog.topology.history
        is_history_known = self._catalog.topology.is_founded or not history.id
        return node_pb2.Report(
            cluster_id=self._identity.cluster_id,
            node=node_to_wire(self._place()),
            incarnation=self._identity.incarnation,
            # After a refused update (`gap`), claiming to have no catalog makes auto-admin send all of it.
            catalog_epoch=0 if self._catalog.gap else self._catalog.topology.epoch,
            catalog_version=0 if self._catalog.gap else self._catalog.topology.version,
            copy=self._copy,
            history=history.id if is_history_known else None,
            branch=history.branch,
            pid=os.getpid(),
            disk_free=self._space.free,
            disk_size=self._volume.size,
            disk_reserve=self._reserve_bytes,
            disk_id=self._volume.id,
            trash_bytes=self._space.trash_bytes,
            short_of_space=self._space.short,
            impairment=self._peers.vitals.report,
            copies=self._copies(),
            room=self._room(),
            encrypted=self._is_encrypted(),
            has_key_service=self._has_key_service,
            key_hiding=self._key_hiding(),
            replicas=self.replicas.reports(None if news is None else news.changed),
            partial=news is not None,
            gone=() if news is None else news.gone,
            dropped_replicas=self._dropped(),
            heard_nodes=self._heard(),
            cpu_busy=cpu.busy,
            cpu_spare=cpu.spare,
            stamp=self._flush_counts(),
        )

    def state(self) -> NodeState:
        """Return a value that changes whenever there is something new to report."""
        replicas = self.replicas.states()
        space = self._space
        step = min(DISK_STEP, self._volume.size // 100) or DISK_STEP  # the size is 0 before the first report
        disk = space.free // step, space.trash_bytes // step, space.short, self._is_encrypted(), self._key_hiding()
        impairment = self._peers.vitals.report
        health = impairment.reason, impairment.hung_s, self._copies(), space.is_crowded, self._peers.blamed.own
        return NodeState((self._catalog.topology.at, self._catalog.gap, disk, health, self._dropped()), replicas)

    def sign_of_life(self) -> node_pb2.Report:
        """Return a report that nothing has changed since the last one."""
        identity = self._identity
        cpu = self._cpu()
        record = common_pb2.NodeRecord(node=identity.node)
        return node_pb2.Report(
            cluster_id=identity.cluster_id,
            node=record,
            heard_nodes=self._heard(),
            cpu_busy=cpu.busy,
            cpu_spare=cpu.spare,
            stamp=self._flush_counts(),
            unchanged=True,
        )

    def _key_hiding(self) -> KeyHiding:
        return key_hiding(self._settings, self._plain.folder_state, has_key_service=self._has_key_service)

    def _dropped(self) -> list[int]:
        """Return the replicas that this node was ordered to drop and that are not here, or not any more."""
        if self._drops_of is not self._catalog.topology:
            self._drops = ordered_drops(self._catalog.topology, self._identity.node)
            self._drops_of = self._catalog.topology
        return [replica for partition, replica in self._drops if not self._replicas.holds(partition, replica)]

    def _heard(self) -> list[int]:
        """Return the other nodes that have lately answered a heartbeat."""
        since = self._clock.boottime() - HEARD_SECONDS * self._peers.timing.scale
        return sorted(node for node, beats in self._peers.leads.items() if beats.last_answer_at > since)
