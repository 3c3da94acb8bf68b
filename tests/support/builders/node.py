"""Builds a real storage node and its hosted replicas on a simulated disk. The test acts for the other two nodes.

Every partition has three replicas, one on each of `NODES`. Everything here needs a running event loop.
"""

import asyncio
from typing import Any

import msgspec

from tests.support.builders.stores import move_in, scratch_stores
from tests.support.fakes.router import CLUSTER
from tests.support.samples.partition import TABLE
from tests.support.simulated.disk import SimulatedDisk
from tests.support.simulated.machine import SeededRandom, SimulatedClock
from trizone.cluster.catalog.topology import CatalogTable, CatalogUpdate, NodePlace, Partition, ReplicaPlace
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.net.memory_transport import MemoryNetwork, MemoryTransport
from trizone.cluster.net.transport import Stream, Transport
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.executor import InlineExecutor
from trizone.cluster.runtime.files import replace_file
from trizone.cluster.settings import StorageNodeSettings
from trizone.dynamo.table import Table
from trizone.replication.effects import HardState
from trizone.replication.heartbeats import BeatReply
from trizone.replication.log import LogSummary
from trizone.replication.messages import Append, AppendReply, Entry, VoteReply
from trizone.storagenode.core import identity
from trizone.storagenode.node import Seams, StorageNode
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.orders import InitialState, founders
from trizone.storagenode.storage.lmdb_store import LmdbStore

NODES = (1, 2, 3)
PARTITION = 7
DATA = "data"
# Segments are below the least size that users may set, since the simulated disk copies each one.
_SETTINGS: dict[str, Any] = {"log_segment_bytes": 1 << 16, "second_follower_delay": 0.0}


def replica_id(node: int, partition_id: int = PARTITION) -> int:
    """Return the id of the partition's replica on this node."""
    return 10 * partition_id + node


class SilentTransport(MemoryTransport):
    """A network on which a connection is never answered, so that no link spends time on retries."""

    def __init__(self) -> None:
        super().__init__(MemoryNetwork())

    async def open_stream(self, *_: object) -> Stream:
        """Wait forever."""
        return await asyncio.Future[Stream]()


class LoneNode(StorageNode):
    """A node that has wired all its parts, but runs none of its loops. The test calls the part that it examines."""

    def __init__(
        self, node: int = 1, *, clock: Clock | None = None, transport: Transport | None = None, **settings: Any
    ) -> None:
        self.disk = SimulatedDisk()
        self.disk.make_directory(DATA)
        replace_file(self.disk, DATA, identity.FILE_NAME, msgspec.json.encode(identity.Identity(CLUSTER, node, 0)))
        seams = Seams(
            clock=clock or SimulatedClock(),
            disk=self.disk,
            stores=scratch_stores(),
            transport=transport or SilentTransport(),
            random=SeededRandom(node),
            log_executor=InlineExecutor(),
            executor=InlineExecutor(),
        )
        settings = _SETTINGS | settings
        super().__init__(
            StorageNodeSettings(cluster_id=CLUSTER, name=f"n{node}", zone=f"z{node}", data=DATA, **settings), seams
        )
        self._recover()
        self.space.measure(log_is_short=False)
        self._others = [other for other in NODES if other != node]
        for other in self._others:
            self.peers.know(NodePlace(other, f"n{other}", "r", f"z{other}", f"n{other}:1"))
            self.peers.meet(other)

    def leader(
        self,
        partition_id: int = PARTITION,
        table: Table = TABLE,
        store: LmdbStore | None = None,
        *,
        log_only_node: int = 0,
    ) -> HostedReplica:
        """Open a replica that serves and holds its lease. Its log begins after the state of `store`."""
        hosted = self._open(partition_id, table, store, self.identity.node, log_only_node)
        hosted.raft.perform(hosted.replica.elections.lead_first_epoch(hosted.replica.epoch, self.clock.boottime()))
        commit(hosted)
        if hosted.partition.schema is None:
            hosted.want_schema(table)
            commit(hosted)
        self.answer_beats()
        assert hosted.serving
        return hosted

    def follower(
        self, partition_id: int = PARTITION, table: Table = TABLE, store: LmdbStore | None = None
    ) -> HostedReplica:
        """Open a replica that follows the first of the other nodes. Its log begins after the state of `store`."""
        hosted = self._open(partition_id, table, store, self._others[0])
        receive(hosted)
        return hosted

    def _open(
        self, partition_id: int, table: Table, store: LmdbStore | None, leader_node: int, log_only_node: int = 0
    ) -> HostedReplica:
        """Open a replica that has voted for the one on `leader_node`, in a new epoch."""
        record = _partition_record(partition_id, table, log_only_node)
        self.learn(tables=(CatalogTable(table),), partitions=(record,))
        own = replica_id(self.identity.node, partition_id)
        if store is None:
            store = self.parts.stores.open(partition_id, own)
        elif not store._environment.path:
            move_in(store, self.parts.stores, partition_id, own)
        applied = store.applied()
        self.log.open_partition(partition_id, own)
        log = LogSummary()
        if applied.position:
            self.log.restart_partition(partition_id, applied.epoch, applied.position)
            log = LogSummary(applied.position, ((applied.epoch, applied.position),), applied.position + 1)
        vote = HardState(applied.epoch + 1, replica_id(leader_node, partition_id))
        return self.registry._add(
            partition_id, own, record, InitialState(founders(record), vote, log, is_new=True), store
        )

    def drop(self, hosted: HostedReplica) -> None:
        """Remove the replica from the directory and the log, at once."""
        del self.replicas.open[hosted.partition_id]
        hosted.drop()
        self.log.drop_partition(hosted.partition_id, hosted.replica.replica)
        self.write_log()
        hosted.events.gone(hosted)

    def learn(self, **changes: Any) -> None:
        """Change the node's catalog by these fields of a `CatalogUpdate`. No replica opens or goes because of it."""
        version = self.topology.version
        self._catalog.topology = self.topology.with_update(CatalogUpdate(CLUSTER, 1, version, version + 1, **changes))

    def answer_beats(self, *nodes: int) -> None:
        """Answer a heartbeat for these nodes, or for both others. This renews the leases."""
        now = self.clock.boottime()
        for node in nodes or self._others:
            beats = self.peers.leads[node]
            beats.answered(BeatReply(beats.beat(now).sequence, b"", beats.timing.lease), now)

    def elect_again(self, hosted: HostedReplica) -> None:
        """Make a leader step down and win the next epoch."""
        replica = hosted.replica
        epoch = replica.epoch + 1
        self.depose(hosted)
        hosted.raft.perform(replica.elections.start_election(self.clock.boottime()))
        for pre in (True, False):
            hosted.raft.step(VoteReply(_first_peer(hosted), replica.replica, epoch, granted=True, pre=pre))
        hosted.raft.perform(replica.tick(self.clock.boottime() + self.timing.lease))  # the wait for old leases ends
        commit(hosted)
        self.answer_beats()
        assert hosted.serving

    def depose(self, hosted: HostedReplica) -> None:
        """Make a leader step down."""
        hosted.raft.perform(hosted.replica.elections.step_down(self.clock.boottime()))

    def write_log(self) -> None:
        """Write the log's pending records to the disk, so that they can be read back."""
        while self.log.pending():
            batch = self.log.take()
            self.log.write(batch)
            self.log.written(batch)

    def accept_router(self, stream: Stream) -> None:
        """Serve a router's stream of requests in the background."""
        self.tasks.essential(self.assembly.endpoints.serve_requests(stream))

    async def run_for(self, virtual_s: float) -> None:
        """Let the node's tasks run on a virtual loop, and raise the error that would have stopped the node."""
        await asyncio.sleep(virtual_s)
        if self.tasks.error is not None:
            raise self.tasks.error


def acknowledge(hosted: HostedReplica, position: int | None = None, *, peer: int = 0) -> None:
    """Commit a leader's log up to `position` or its end, without applying it. By default the first peer answers."""
    replica = hosted.replica
    hosted.raft.log_flushed(replica.last_position, replica.log.last_epoch)
    match = replica.last_position if position is None else position
    hosted.raft.step(
        AppendReply(peer or _first_peer(hosted), replica.replica, replica.epoch, accepted=True, match=match)
    )


def commit(hosted: HostedReplica, position: int | None = None) -> None:
    """Commit and apply a leader's log up to `position` or its end."""
    acknowledge(hosted, position)
    hosted.applying.flush()


def receive(hosted: HostedReplica, *payloads: bytes) -> None:
    """Give a follower committed entries from its leader, and apply them."""
    replica = hosted.replica
    last = replica.last_position
    entries = tuple(Entry(replica.epoch, position, each) for position, each in enumerate(payloads, last + 1))
    end = last + len(entries)
    hosted.raft.step(
        Append(_first_peer(hosted), replica.replica, replica.epoch, last, replica.log.last_epoch, entries, end)
    )
    hosted.raft.log_flushed(end, replica.epoch)
    hosted.applying.flush()


def _first_peer(hosted: HostedReplica) -> int:
    return min(hosted.nodes.keys() - {hosted.replica.replica})


def _partition_record(partition_id: int, table: Table, log_only_node: int) -> Partition:
    places = tuple(
        ReplicaPlace(replica_id(node, partition_id), node, f"z{node}", node == log_only_node) for node in NODES
    )
    voters = tuple(place.replica for place in places)
    return Partition(partition_id, table.id, ALL_KEYS.low, ALL_KEYS.high, places, founders=voters)
