"""Applies auto-admin's catalog updates to a node's peers and replicas, and has them saved and reported.

The node's view of the catalog is a `Topology`. An update has the records that changed since its `from_version`, or all
records if that is 0.
"""

import asyncio
import logging
from dataclasses import replace

from trizone.cluster.catalog import convert
from trizone.cluster.catalog.recoveries import is_lost
from trizone.cluster.catalog.topology import CatalogUpdate, NodePlace, Partition, Topology, UpdateRefused
from trizone.cluster.wire import common_pb2
from trizone.storagenode.capacity.meters import Meters
from trizone.storagenode.control.admin_session import AdminSession
from trizone.storagenode.control.catalog_writer import CatalogWriter
from trizone.storagenode.control.forcing import Forcing
from trizone.storagenode.core.identity import GivenUpError
from trizone.storagenode.core.local_catalog import LocalCatalog
from trizone.storagenode.feeds.reader_loop import ReaderLoop
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.registry import Replicas
from trizone.storagenode.splits.coordinator import SplitCoordinator

ALL_PEERS_MAX = 3
"""Up to this many nodes share every partition, so they connect at once, and the first table need not wait for that."""
LATER_SECONDS = 0.1
"""How long a change that nothing depends on may wait to be saved and reported together with the next one."""

_log = logging.getLogger("trizone.storagenode.catalog_updates")  # its released name in JSON logs


class CatalogUpdates:
    """The only writer of the node's view of the catalog."""

    def __init__(
        self,
        parts: NodeParts,
        catalog: LocalCatalog,
        registry: Replicas,
        writer: CatalogWriter,
        meters: Meters,
        coordinator: SplitCoordinator,
        readers: ReaderLoop,
        session: AdminSession,
    ) -> None:
        self._identity = parts.identity
        self._tasks = parts.tasks
        self._catalog = catalog
        self._peers = parts.peers
        self._replicas = parts.replicas
        self._registry = registry
        self._writer = writer
        self._meters = meters
        self._coordinator = coordinator
        self._forcing = Forcing(parts, coordinator)
        self._readers = readers
        self._session = session
        self._is_concerned = False  # whether an update since the last save calls for a report
        self._later: asyncio.TimerHandle | None = None

    def update(self, update: common_pb2.CatalogUpdate) -> None:
        """Apply an update from auto-admin. If it does not fit the node's view, ask for the whole catalog."""
        change = convert.update_from_wire(update)
        try:
            topology = self._catalog.topology.with_update(change)
        except UpdateRefused as error:
            _log.warning("catalog update refused: %s", error)
            self._catalog.gap = True
            self._session.changed()
            return
        self._catalog.gap = False
        if topology is self._catalog.topology:
            return
        before = self._catalog.topology
        self._open_redefined(change)
        self._catalog.topology = topology
        self._meters.follow(topology)
        self.follow(change)
        if _is_only_lazy(change, before):
            return
        self._is_concerned |= self._concerns(change)
        if not _may_wait(change, before):  # in this turn of the loop: the drops of `follow` wait for this save
            self._save_and_report()
        elif self._later is None:
            self._later = asyncio.get_running_loop().call_later(LATER_SECONDS, self._save_and_report)

    def _open_redefined(self, change: CatalogUpdate) -> None:
        """Open the lazy replicas of tables whose schema is about to change, so that they go through every version."""
        topology = self._catalog.topology
        for record in change.tables:
            known = topology.table(record.table.id)
            if known and known.schema_version < record.table.schema_version:
                for partition in filter(Partition.is_lazy, topology.partitions_of(known.id)):
                    self._registry.find_or_open(partition.id)

    def _save_and_report(self) -> None:
        if self._later is not None:
            self._later.cancel()
            self._later = None
        self._writer.changed(self._catalog.topology)
        is_concerned, self._is_concerned = self._is_concerned, False
        if is_concerned and not self._replicas.changing:  # replicas that open or are dropped report when they are done
            self._session.changed()

    def _concerns(self, change: CatalogUpdate) -> bool:
        """Return whether auto-admin may wait for this node's report. Other nodes send none, to spare it a flood."""
        node = self._identity.node
        return not change.from_version or any(
            each.replica_on(node) or any(order.node == node for order in each.dropping) for each in change.partitions
        )

    def follow(self, change: CatalogUpdate) -> None:
        """Adjust the peers, replicas, splits and change feeds to an update that the node's view already includes."""
        for place in change.nodes:
            if place.removed:
                self._forget(place)
            else:
                self._peers.know(place)
                if len(self._catalog.topology.nodes) <= ALL_PEERS_MAX:
                    self._peers.meet(place.id)
        for node in change.removed_nodes:
            self._peers.forget(node)
        for partition in change.partitions:
            self._registry.follow(partition, self._catalog.topology)
            if partition.split is not None and (hosted := self._replicas.get(partition.id)) is not None:
                self._coordinator.consider(hosted)
        for removed in change.removed_partitions:
            self._registry.drop_lazy(removed)
        for record in change.tables:
            for hosted in self._replicas_of(record.table.id):
                hosted.want_schema(record.table)
        if change.partitions:
            self._wake_feeds(change)
        if change.records:
            self._forcing.consider()
            self._refuse_lost_nodes()

    def _refuse_lost_nodes(self) -> None:
        """Stop listening to the nodes that a recovery has given up, or stop if this is one of them."""
        topology = self._catalog.topology
        for node in topology.former_nodes:
            if is_lost(topology, node):
                self._peers.lost.add(node)
        if self._identity.node in self._peers.lost:
            self._tasks.fail(GivenUpError())

    def _wake_feeds(self, change: CatalogUpdate) -> None:
        """Wake the change feeds of the tables that the update names. An index is fed by its base table."""
        table_ids = {partition.table for partition in change.partitions}
        table_ids |= {record.table.id for record in change.tables}
        for table_id in sorted(table_ids):
            table = self._catalog.topology.table(table_id)
            if table is not None:
                self._readers.wake_led(self._replicas_of(table.index_of or table.id))

    def _replicas_of(self, table: int) -> list[HostedReplica]:
        """Return this node's replicas of the table, including those of partitions that a split has sealed."""
        topology = self._catalog.topology
        partitions = *topology.partitions_of(table), *topology.sealed_partitions_of(table)
        return [hosted for each in partitions if (hosted := self._replicas.get(each.id)) is not None]

    def _forget(self, place: NodePlace) -> None:
        """Forget a node that was removed from the cluster. If it is this one, tell the operator."""
        self._peers.forget(place.id)
        if place.id == self._identity.node:
            _log.error(
                "node %s was removed from the cluster: stop it; with an empty data directory it joins as a new node",
                place.name,
            )


def _is_only_lazy(change: CatalogUpdate, before: Topology) -> bool:
    """Return whether the update only adds or removes lazy partitions. Nobody needs its report or a saved copy."""
    partitions = *change.partitions, *map(before.partition, change.removed_partitions)
    return bool(change.from_version and partitions) and all(each and each.is_lazy() for each in partitions)


def _may_wait(change: CatalogUpdate, before: Topology) -> bool:
    """Return whether the update only ends the creation of tables, or forgets the partitions of deleted ones."""
    # Apart from these fields, the update must be empty.
    rest = replace(change, tables=(), removed_partitions=(), feature_level=0, required_level=0)
    if rest != CatalogUpdate(change.cluster_id, change.epoch, change.from_version, change.version):
        return False
    known = [before.table(record.table.id) for record in change.tables]
    return bool(known or change.removed_partitions) and all(table and table.status == "CREATING" for table in known)
