"""Storage nodes without logs or stores. They keep a real session with auto-admin, and answer the one real node.

They exchange no messages with each other: `Groups` decides for all of them who leads and who votes.
"""

import asyncio
import struct
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import count
from types import SimpleNamespace

from tests.simulation.harness.cluster import CLUSTER_ID, NODE_PORT, REGION, Member
from trizone.cluster.catalog.convert import node_to_wire, update_from_wire
from trizone.cluster.catalog.topology import NodePlace, PartitionState, Topology
from trizone.cluster.net.transport import Handlers, TransportError
from trizone.cluster.timekeeping import keeper
from trizone.cluster.wire import common_pb2, node_pb2, replication_pb2
from trizone.replication.timing import Timing
from trizone.storagenode.control.admin_session import AdminSession
from trizone.storagenode.control.reports import NodeState
from trizone.storagenode.replicas.appends import append_from_wire
from trizone.storagenode.replicas.links import METHOD

ELECTION_S, COPY_S = 1.0, 1.0
"""How long a partition has no leader, and how long a new replica takes to vote."""


@dataclass
class Group:
    """What a partition's replicas agree on. `leader` is a replica's id, or 0."""

    voters: tuple[int, ...]
    version: int = 1
    epoch: int = 1
    leader: int = 0
    nodes: set[int] = field(default_factory=set)
    told: tuple = ()


class Groups:
    """All partitions, by the newest catalog that a stand-in has received."""

    def __init__(self, network) -> None:
        self.topology = Topology()
        self.stand_ins: dict[int, StandIn] = {}
        self.real: NodePlace | None = None
        self._network = network
        self._groups: dict[int, Group] = {}
        self.header = lru_cache(16)(self._take)
        """Applies an update once, and returns it without its records."""

    def _take(self, message: bytes) -> bytes:
        wire = common_pb2.CatalogUpdate.FromString(message)
        if wire.not_leader:
            return message
        if (wire.epoch, wire.version) > self.topology.at:
            before, self.topology = self.topology, self.topology.with_update(update := update_from_wire(wire))
            changed = [each.id for each in update.partitions if each.version > before.version]
            self.settle([*changed, *update.removed_partitions])
        return common_pb2.CatalogUpdate(epoch=wire.epoch, version=wire.version).SerializeToString()

    def settle_after(self, seconds, partitions, copied=()) -> None:
        self._network.later(asyncio.get_running_loop().time() + seconds, self.settle, list(partitions), copied)

    def settle(self, partitions, copied=()) -> None:
        """Follow the catalog. `copied`: voters that have had the time to catch up."""
        for partition in partitions:
            record = self.topology.partition(partition)
            group = self._groups.setdefault(partition, Group(record.founders if record else ()))
            if record is not None and record.state is not PartitionState.DROPPED:
                wanted = tuple(place.replica for place in record.wanted_voters)
                if wanted != group.voters and wanted == copied:
                    group.voters, group.version = wanted, max(group.version, record.membership_version) + 3
                elif wanted != group.voters:
                    self.settle_after(COPY_S, [partition], wanted)
                self._elect(record, group)
                group.nodes.update(place.node for place in record.replicas)
            told, group.told = group.told, (record, group.version, group.epoch, group.leader)
            for node in sorted(group.nodes - {self.real.id}) if told != group.told else ():
                self.stand_ins[node].hold(partition, record, group)

    def _elect(self, record, group) -> None:
        """The real node knows only the founders of what it follows, so it takes over nothing that has changed."""
        if (own := record.replica_on(self.real.id)) is not None:
            if group.leader == own.replica:
                return
            if record.preferred_leader == own.replica and group.version == 1:
                group.leader = own.replica
                return
        up = [each for each in record.replicas if each is not own and self.stand_ins[each.node].up]
        able = [each.replica for each in up if each.replica in group.voters and not each.log_only]
        leader = next((each for each in (record.preferred_leader, group.leader, *able) if each in able), 0)
        group.leader, group.epoch = leader, group.epoch + (leader != group.leader)

    def grants(self, request) -> bool:
        """Whether the real node gets a vote."""
        if (group := self._groups.get(request.partition)) is None:
            return False
        if group.leader == request.from_replica:
            group.epoch = max(group.epoch, request.epoch)
        return group.leader == request.from_replica

    def hand_over(self, order) -> None:
        """The real node gives up a partition."""
        group, record = self._groups[order.partition], self.topology.partitions[order.partition]
        group.leader, group.version = 0, max(group.version, record.membership_version)
        self.settle([order.partition])


class StandIn(Member):
    """One of them. It is the `SessionReports` of its session."""

    def __init__(self, cluster, groups: Groups, node: int, zone: str) -> None:
        super().__init__(cluster, f"node-{zone[-1]}{node}")
        self.place = NodePlace(node, self.name, REGION, zone, f"{self.name}:{NODE_PORT}")
        self._groups, groups.stand_ins[node] = groups, self
        self._at = 0, 0
        self._session = None
        self._replicas: dict[int, node_pb2.ReplicaReport] = {}
        self._states: dict[int, bytes] = {}
        self._dropped: dict[int, list[int]] = {}
        self._led = {}
        self._followers = None
        self._leads_real = asyncio.Event()
        self._beats = count(1)

    def hold(self, partition, record, group) -> None:
        """Take on the state of one partition."""
        for known in (self._replicas, self._states, self._dropped, self._led):
            known.pop(partition, None)
        self._followers = None
        if record is None:
            return
        is_dropped = record.state is PartitionState.DROPPED
        orders = record.replicas if is_dropped else record.dropping
        if dropped := [each.replica for each in orders if each.node == self.place.id]:
            self._dropped[partition] = dropped
        if not is_dropped and (place := record.replica_on(self.place.id)):
            leads = place.replica == group.leader
            report = self._replicas[partition] = node_pb2.ReplicaReport(
                partition=partition,
                replica=place.replica,
                role="leader" if leads else "follower",
                epoch=group.epoch,
                leader_replica=group.leader,
                serving=leads,
                membership_version=group.version,
                voters=group.voters,
                log_only=place.log_only,
            )
            self._states[partition] = report.SerializeToString()
            if leads:
                self._led[partition] = record
                self._leads_real.set()
        if self.up:
            self._session.changed()

    def _begin(self, process, transport) -> None:
        async def open_stream(address, method):
            stream = await transport.open_stream(address, method)

            async def receive():
                return None if (message := await stream.receive()) is None else self._groups.header(message)

            return SimpleNamespace(send=stream.send, close=stream.close, receive=receive)

        addresses = self._cluster.auto_admin_addresses
        wire = SimpleNamespace(open_stream=open_stream, redial=transport.redial)
        self._session = AdminSession(self.clock, self, wire, addresses, 1.0)
        time_keeper = keeper.TimeKeeper(self.clock, transport, lambda: self._groups.topology, self.name, self.place.id)
        handlers = Handlers({keeper.METHOD: time_keeper.serve}, {METHOD: self._follow})
        process.start(transport.serve(self.place.address, handlers))
        process.start(self._session.run(self._update))
        process.start(self._lead(transport))
        self._groups.settle_after(ELECTION_S, self._replicas)

    def _died(self, *, power_lost: bool) -> None:  # noqa: ARG002
        self._groups.settle_after(ELECTION_S, self._led)

    # --- towards auto-admin ---

    def _update(self, update) -> None:
        self._at = max(self._at, (update.epoch, update.version))

    def state(self) -> NodeState:
        return NodeState((self._at, dict(self._dropped)), dict(self._states))

    def report(self, news=None) -> node_pb2.Report:
        return node_pb2.Report(
            cluster_id=CLUSTER_ID,
            node=node_to_wire(self.place),
            catalog_epoch=self._at[0],
            catalog_version=self._at[1],
            disk_free=1 << 40,
            replicas=[self._replicas[each] for each in (self._replicas if news is None else sorted(news.changed))],
            partial=news is not None,
            gone=() if news is None else news.gone,
            dropped_replicas=[replica for replicas in self._dropped.values() for replica in replicas],
            heard_nodes=self._heard(),
        )

    def sign_of_life(self) -> node_pb2.Report:
        node = {"node": self.place.id}
        return node_pb2.Report(cluster_id=CLUSTER_ID, node=node, heard_nodes=self._heard(), unchanged=True)

    def _heard(self) -> list[int]:
        if self._followers is None:
            nodes = {place.node for record in self._led.values() for place in record.replicas} - {self.place.id}
            self._followers = [(node, self._groups.stand_ins.get(node, self)) for node in sorted(nodes)]
        return [node for node, member in self._followers if member.process]

    # --- towards the real node ---

    def _frame(self, **content) -> bytes:
        ends = {"from_node": self.place.id, "to_node": self._groups.real.id, "from_incarnation": self.lives}
        return replication_pb2.PeerFrame(cluster_id=CLUSTER_ID, **ends, **content).SerializeToString()

    async def _follow(self, stream) -> None:
        while (message := await stream.receive()) is not None:
            frame = replication_pb2.PeerFrame.FromString(message)
            if frame.HasField("beat"):
                await stream.send(self._frame(beat_reply={"sequence": frame.beat.sequence}))
            elif frame.HasField("appends"):
                acknowledged = [
                    _answer(each, accepted=True, match=each.previous_position + len(append_from_wire(each).entries))
                    for each in frame.appends.appends
                ]
                await stream.send(self._frame(appended={"sequence": frame.appends.sequence, "appended": acknowledged}))
            for order in frame.votes.hand_overs:
                self._groups.hand_over(order)
            if granted := list(filter(self._groups.grants, frame.votes.requests)):
                back = await self._transport.open_stream(self._groups.real.address, METHOD)
                votes = [_answer(each, granted=True, pre=each.pre) for each in granted]
                await back.send(self._frame(votes={"replies": votes}))
                back.close()

    def _led_with_real(self) -> dict[int, int]:
        """The real node's replica, by partition."""
        places = ((each, self._led[each].replica_on(self._groups.real.id)) for each in sorted(self._led))
        return {partition: place.replica for partition, place in places if place}

    async def _lead(self, transport) -> None:
        while True:
            while not self._led_with_real():
                self._leads_real.clear()
                await self._leads_real.wait()
            with suppress(TransportError):
                await self._beat(await transport.open_stream(self._groups.real.address, METHOD))
            await asyncio.sleep(Timing().beat)

    async def _beat(self, stream) -> None:
        """An empty append makes a replica follow."""
        led = self._led_with_real()
        answers = asyncio.create_task(self._take_answers(stream))
        try:
            while led:
                if self._leads_real.is_set() or not led.keys() <= self._led.keys():
                    self._leads_real.clear()
                    led = self._led_with_real()
                enrolled = b"".join(struct.pack("<QQ", each, self._replicas[each].epoch) for each in led)
                await stream.send(self._frame(beat={"sequence": next(self._beats), "enrolled": enrolled}))
                await asyncio.sleep(Timing().beat)
        finally:
            answers.cancel()
            stream.close()

    async def _take_answers(self, stream) -> None:
        while (message := await stream.receive()) is not None:
            unfollowed = replication_pb2.PeerFrame.FromString(message).beat_reply.unfollowed
            for (partition,) in struct.iter_unpack("<Q", unfollowed):
                if to := self._led_with_real().get(partition):
                    own = self._replicas[partition]
                    append = {"partition": partition, "from_replica": own.replica, "to_replica": to, "epoch": own.epoch}
                    with suppress(TransportError):
                        await stream.send(self._frame(appends={"appends": [append]}))


def _answer(request, **fields):
    ends = {"from_replica": request.to_replica, "to_replica": request.from_replica}
    return {"partition": request.partition, "epoch": request.epoch, **ends, **fields}
