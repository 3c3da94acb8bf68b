"""Loses two zones of a simulated cluster in each way that a recovery distinguishes, and recovers it."""

import asyncio
from contextlib import closing

import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.cluster import CLUSTER_ID, NodeMember
from tests.simulation.harness.copies import disks_of
from tests.support.waiting import until
from trizone.autoadmin.catalog.actions import AddReplica
from trizone.autoadmin.catalog.membership import with_steps
from trizone.cluster.catalog.recoveries import Fate, last_recovery
from trizone.cluster.catalog.topology import MembershipChange
from trizone.cluster.clients.recovery import recover_cluster
from trizone.dynamo.keys import HASH_SIZE
from trizone.storagenode.upkeep.unsafe_recovery import StoppedNode

LAGGING, MISSED_SPLIT, REPEATED_SPLIT, EMPTY, OLD_CATALOG = FATES = (
    "lagging",
    "missed-split",
    "repeated-split",
    "empty",
    "old-catalog",
)
LOST_PARENT = "lost-parent"
"""Both children of a split have a current survivor, but no replica of their sealed parent survives."""
REPORTED = {
    LAGGING: Fate.SURVIVOR,
    MISSED_SPLIT: Fate.ANCESTOR,
    REPEATED_SPLIT: Fate.ANCESTOR,
    EMPTY: Fate.EMPTY,
    OLD_CATALOG: Fate.SURVIVOR,
    LOST_PARENT: Fate.DROPPED,
}
CUT = b"\x60".ljust(HASH_SIZE, b"\0")


def each_disaster(first=None):
    """Parametrize a test with `fate` and `offline`. CI always runs the fate `first`, if any."""
    cases = [
        pytest.param(
            fate,
            offline,
            id=fate + "-offline" * offline,
            marks=pytest.mark.extended if (fate, offline) == (first, False) else pytest.mark.slow,
        )
        for offline in (False, True)
        for fate in FATES
        if not (offline and fate in (EMPTY, REPEATED_SPLIT))
    ]
    return pytest.mark.parametrize(("fate", "offline"), cases)


def auto_admins_for(fate, offline):
    """Three members lose their majority with the zones. A single one goes back to a copy, and all processes restart."""
    return 3 if fate == OLD_CATALOG and not offline else 1


class TwoZonesLost:
    """The first node falls behind, and then the others are lost. `offline` recovers with `trizone node recover`."""

    def __init__(self, cluster, fate, offline=False):
        self.cluster, self.fate, self.offline = cluster, fate, offline
        self.survivor, *self.others = cluster.nodes
        self.lost = set()
        self._catalogs = []
        self._lost_members = cluster.auto_admins[1:]

    @property
    def topology(self):
        return self.cluster.auto_admin.service.topology

    async def fall_behind(self, table):
        """The writes from now on do not reach the survivor."""
        names = {each.name for each in (self.cluster.nodes if self.fate in (EMPTY, LOST_PARENT) else self.others)}
        self.lost = {node.id for node in self.topology.nodes.values() if node.name in names}
        await asyncio.sleep(0.5)
        await self.survivor.crash()
        if self._lost_members:
            await self.cluster.auto_admins[0].crash()
        self._catalogs = disks_of(self.cluster)[1]
        await asyncio.sleep(3)
        if self.fate not in (LAGGING, EMPTY):
            parent = self.topology.partition_for(self.topology.table_named(table).id, CUT)
            await order_split(self.cluster, "missed", parent.table, parent.id, CUT)
            assert await until(lambda: self.topology.partition_for(parent.table, CUT).low == CUT, 30, 0.1)
            children = self.topology.partition(parent.id).children
            if moved := {REPEATED_SPLIT: children[:1], LOST_PARENT: children}.get(self.fate):
                await self._move_to_new_node(moved)

    async def _move_to_new_node(self, partitions):
        """Replace the survivor's replicas of these partitions by ones on a second node in its zone."""
        cluster = self.cluster
        added = NodeMember(cluster, f"{self.survivor.name}2", self.survivor.zone)
        added.clock = self.survivor.clock
        cluster.nodes.append(added)
        added.start()
        assert await until(lambda: len(self.topology.nodes) == len(cluster.nodes))
        ids = {node.name: node.id for node in self.topology.nodes.values()}

        def old(partition):
            return self.topology.partition(partition).replica_on(ids[self.survivor.name])

        steps = [AddReplica(id_, ids[added.name], (old(id_).replica,), MembershipChange.REPLACE) for id_ in partitions]
        await cluster.auto_admin.service._control.change(lambda catalog: with_steps(catalog, steps))
        assert await until(lambda: not any(map(old, partitions)), 30, 0.1)

    async def strike(self):
        gone = [*self.others, *self._lost_members]
        for member in gone:
            await member.crash()
        if self.fate in (EMPTY, LOST_PARENT):
            self.survivor.lose_disk()
        if self.fate == OLD_CATALOG and self.offline:
            for member in self.cluster.members:
                await member.crash()
            for admin, state in zip(self.cluster.auto_admins, self._catalogs, strict=True):
                admin._state = state
        if self.offline:
            self.force_offline()
        for member in self.cluster.members:
            if member.down and member not in gone:
                member.start()
        await asyncio.sleep(4)

    def force_offline(self, only=None):
        node = self.survivor
        with closing(StoppedNode(node.disk, node._settings.data, node._settings.log_segment_bytes)) as stopped:
            chosen = [each for each in stopped.survivors() if only is None or each.partition in only]
            stopped.lead_alone([(each.partition, each.replica) for each in chosen], node._stores(), node.clock.wall())

    async def command(self, *, unsafe):
        """Run `trizone cluster recover`, and return its plan or report."""
        cluster = self.cluster
        transport, names = cluster.network.transport(f"{cluster.place.prefix}operator"), list(map(str, self.lost))
        addresses = cluster.auto_admin_addresses, cluster.node_addresses
        async with asyncio.timeout(120):
            return await recover_cluster(transport, CLUSTER_ID, *addresses, nodes=names, unsafe=unsafe)

    async def recover(self):
        if not self.offline:
            await self.command(unsafe=True)
        has_ended = await until(lambda: getattr(last_recovery(self.topology), "ended", 0), 90, 0.2)
        assert has_ended, last_recovery(self.topology)
        assert REPORTED[self.fate] in {loss.fate for loss in last_recovery(self.topology).losses}

    async def replace_nodes(self):
        """Start new nodes in the lost zones, which new tables need."""
        for node in self.others:
            node.lose_disk()
            node.start()
        assert await until(lambda: self.cluster.auto_admin.service.live_nodes == len(self.cluster.nodes), 30, 0.2)

    async def strike_and_recover(self):
        await self.strike()
        await self.recover()
