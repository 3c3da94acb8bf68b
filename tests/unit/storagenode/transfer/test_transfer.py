"""A store on its way from a leader's node to a follower's: by pieces, resumed, checked, and no faster than set."""

import asyncio
from random import Random

import pytest

from tests.support.builders.node import PARTITION, LoneNode, SilentTransport, replica_id
from tests.support.fakes.router import CLUSTER
from tests.support.old_snapshots import snapshot_of
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.autoadmin.plans.stalls import COPY_IDLE_S
from trizone.cluster.net.transport import TransportError
from trizone.cluster.settings import DEFAULT_SNAPSHOT_BYTES_PER_SECOND
from trizone.cluster.wire.replication_pb2 import SnapshotReply, SnapshotRequest
from trizone.dynamo import codec
from trizone.replication.messages import FIRST_OF_EPOCH, Append, Entry
from trizone.storagenode.core.load_level import LoadLevel
from trizone.storagenode.replicas.health import Damage, Found
from trizone.storagenode.storage.lmdb_generation import LmdbGeneration
from trizone.storagenode.storage.snapshot_manifest import CHUNK_BYTES, encode_manifest
from trizone.storagenode.storage.store import WriteBatch
from trizone.storagenode.transfer.calls import CALL_TIMEOUT_S, METHOD
from trizone.storagenode.transfer.fetch import FetchOutcome
from trizone.storagenode.trimming.leases import LEASE_S

SOURCE_NODE, NODE, THIRD_NODE = 1, 2, 3
LEADER, REPLICA = replica_id(SOURCE_NODE), replica_id(NODE)
RATE = 16 * CHUNK_BYTES
ITEMS = 1500


class Side:
    """One node and its replica, which leads on the source's node."""

    def __init__(self, number, transport=None, rate=RATE):
        self.node = node = LoneNode(number, transport=transport, snapshot_bytes_per_second=rate)
        self.hosted = node.leader() if number == SOURCE_NODE else node.follower()
        node.write_log()
        node.tasks.essential(node.flusher.run())
        self.sender, self.installer, self.pace = node.transfers.sender, node.transfers.installer, node.assembly.pace
        self.leases = node.trimming.trimmer.leases

    def fill(self, seed=1, items=ITEMS):
        batch, random = WriteBatch(self.hosted.store.applied()), Random(seed)
        for number in range(items):
            key = number.to_bytes(20)
            batch.items[key] = codec.encode(key, random.randbytes(900), (0, 0, 900, 1, 1))
        self.hosted.store.write(batch)
        return self

    def items(self):
        return list(self.hosted.store.scan(b"", b""))

    async def ask(self, **fields):
        to_node = self.node.identity.node
        fields = {"cluster_id": CLUSTER, "from_node": THIRD_NODE, "to_node": to_node, "partition": PARTITION} | fields
        return SnapshotReply.FromString(await self.sender.serve(SnapshotRequest(**fields).SerializeToString()))


class Transfer(SilentTransport):
    """Both sides, and their calls. `fault` gets the number of each call for data, and may change its reply."""

    def __init__(self, rate=RATE):
        super().__init__()
        self.source, self.target = Side(SOURCE_NODE, rate=rate).fill(), Side(NODE, self, rate)
        self.serve_call = lambda message: self.source.sender.serve(message)
        self.requests, self.replies = [], []
        self.fault = lambda _number, reply: reply
        self.target.hosted.replica.snapshots.request_repair(1)

    async def call(self, address, method, message, timeout, to):  # noqa: ASYNC109
        assert (address, method) == (f"n{to.node}:1", METHOD)
        if to.node != SOURCE_NODE:
            await asyncio.sleep(timeout)
            raise TransportError("no answer")
        self.requests.append(request := SnapshotRequest.FromString(message))
        async with asyncio.timeout(timeout):
            reply = SnapshotReply.FromString(await self.serve_call(message))
        if request.pieces:
            self.replies.append(reply)
            reply = self.fault(len(self.replies), SnapshotReply.FromString(reply.SerializeToString()))
        return reply.SerializeToString()

    @property
    def starts(self):
        """The number of the first piece of each reply."""
        return [reply.chunk for reply in self.replies if reply.state == SnapshotReply.CHUNK]

    async def mend(self):
        return await self.target.installer.mend(self.target.hosted, LEADER)

    async def completes(self):
        expected = self.source.items()
        await self.mend()
        return self.target.installer.installed == 1 and self.target.items() == expected


@in_virtual_time
async def test_it_arrives_whole_in_replies_that_grow():
    transfer = Transfer()
    assert await transfer.completes()
    assert transfer.starts[:4] == [0, 1, 3, 7]
    assert transfer.target.hosted.store.applied() == transfer.source.hosted.store.applied()
    assert not transfer.source.hosted.lifecycle.unverified_copies, "the pin has ended"


@in_virtual_time
async def test_it_is_written_once_and_without_its_free_pages(monkeypatch):
    def counted(generation, offset, data):
        written.append(len(data))
        write_at(generation, offset, data)

    transfer, written, write_at = Transfer(), [], LmdbGeneration.write_at
    store = transfer.source.hosted.store
    batch = WriteBatch(store.applied())
    batch.items.update(dict.fromkeys(key for key, _ in transfer.source.items()[200:]))
    store.write(batch)
    transfer.target.node.space.free = 3 * store.space().live
    assert store.space().file > transfer.target.node.space.free
    monkeypatch.setattr(LmdbGeneration, "write_at", counted)
    assert await transfer.completes()
    assert store.space().live <= sum(written) < 1.1 * store.space().live


@in_virtual_time
async def test_it_goes_on_where_the_connection_broke():
    def broken(number, reply):
        if number in (3, 4):
            raise TransportError("cut")
        return reply

    transfer = Transfer()
    transfer.fault = broken
    assert await transfer.completes()
    assert transfer.starts[:6] == [0, 1, 3, 3, 3, 4]


@in_virtual_time
async def test_a_harmed_piece_is_asked_for_again():
    def harmed(number, reply):
        if number == 2:
            reply.pieces[0] = b"?" + reply.pieces[0][1:]
        elif number == 3:
            reply.pieces[1] = reply.pieces[1][:-1]
        elif number == 4:
            reply.pieces.reverse()
        return reply

    transfer = Transfer()
    transfer.fault = harmed
    assert await transfer.completes()
    assert transfer.starts[:4] == [0, 1, 1, 2]
    assert not any(request.damaged for request in transfer.requests)


@in_virtual_time
async def test_another_file_begins_anew():
    def restarts(number, reply):
        if number == 2:
            transfer.source = other
        return reply

    transfer, other = Transfer(), Side(SOURCE_NODE).fill(2, ITEMS + 1)
    transfer.fault = restarts
    await transfer.mend()
    assert transfer.starts[:3] == [0, 1, 0]
    assert transfer.target.items() == other.items()


@in_virtual_time
async def test_later_writes_do_not_disturb_the_file_under_way():
    transfer = Transfer()
    transfer.fault = lambda number, reply: transfer.source.fill(number + 1, 20) and reply
    assert await transfer.completes()
    assert transfer.target.items() != transfer.source.items()


@pytest.mark.parametrize("packed", [False, True])
@in_virtual_time
async def test_a_snapshot_of_the_last_release_is_unpacked_into_the_new_store(packed):
    async def serve_snapshot(message):
        request = SnapshotRequest.FromString(message)
        assert not request.file, "that release would not renew the transfer"
        if request.chunk >= len(chunks):
            return b""
        reply = SnapshotReply(state=SnapshotReply.CHUNK, chunk=request.chunk, data=chunks[request.chunk])
        reply.manifest = b"" if request.manifest else encode_manifest(manifest)
        return reply.SerializeToString()

    def harmed(number, reply):
        reply.data = reply.data[::-1] if number == 2 else reply.data
        return reply

    transfer = Transfer()
    manifest, chunks = snapshot_of(transfer.source.hosted, packed=packed)
    transfer.serve_call, transfer.fault = serve_snapshot, harmed
    assert await transfer.completes()
    assert transfer.starts == [0, 1, *range(1, len(chunks))]


@pytest.mark.parametrize("state", ["awaits a copy", "has lost its state", "is damaged"])
@in_virtual_time
async def test_a_replica_that_cannot_supply_says_so(state):
    transfer = Transfer()
    hosted = transfer.source.hosted
    match state:
        case "awaits a copy":
            hosted.replica.snapshots.request_repair(20)
        case "has lost its state":
            hosted.lifecycle.lose_state()
        case "is damaged":
            hosted.lifecycle.change_health(Found(Damage.ROW, "a bit flipped"))
    assert await transfer.mend() is FetchOutcome.REFUSED
    assert [reply.state for reply in transfer.replies] == [SnapshotReply.NONE]


@pytest.mark.parametrize("wrong", [{"cluster_id": "other"}, {"to_node": 99}, {"partition": 8}, {"pieces": 0}])
@in_virtual_time
async def test_a_request_to_the_wrong_node_or_for_no_pieces_gets_nothing(wrong):
    source = Side(SOURCE_NODE)
    assert await source.ask(**{"pieces": 1} | wrong) == SnapshotReply(state=SnapshotReply.NONE)
    assert (await source.ask(pieces=1)).pieces


@in_virtual_time
async def test_an_idle_leader_logs_an_entry_to_reach_the_next_position():
    source = Side(SOURCE_NODE)
    position = source.hosted.replica.last_position + 1
    assert (await source.ask(position=position, pieces=1)).state == SnapshotReply.PREPARING
    assert source.hosted.replica.last_position == position


@in_virtual_time
async def test_a_file_of_a_replica_that_the_catalog_does_not_list_is_not_taken():
    transfer = Transfer()
    transfer.source.hosted.replica.replica = LEADER + 1000
    transfer.source.hosted.replica.membership_at = lambda _: transfer.target.hosted.replica.membership
    await transfer.mend()
    assert transfer.starts
    assert not transfer.target.installer.fetched_bytes


@pytest.mark.parametrize("change", ["not wanted", "dropped"])
@in_virtual_time
async def test_it_ends_on_both_nodes_when_it_is_of_no_use_any_more(change):
    def changes(number, reply):
        if number == 2:
            target.node.drop(target.hosted) if change == "dropped" else target.hosted.replica.snapshots.cancel_repair()
        return reply

    transfer = Transfer()
    target, transfer.fault = transfer.target, changes
    await transfer.mend()
    await target.node.run_for(0.1)
    assert (transfer.starts, target.installer.installed) == ([0, 1], 0)
    assert not transfer.source.hosted.lifecycle.unverified_copies
    assert not transfer.source.leases.holds(PARTITION, NODE)


@pytest.mark.parametrize(("advances", "is_urgent"), [(True, True), (False, False), (False, True)])
@in_virtual_time
async def test_a_peer_that_does_not_advance_keeps_the_log_only_while_that_has_room(advances, is_urgent):
    source = Side(SOURCE_NODE)
    source.node.tasks.essential(source.sender.run())
    source.node.trimming.trimmer.is_urgent = lambda: is_urgent
    offer = await source.ask(pieces=1)
    for _ in range(20):
        await source.ask(manifest=offer.manifest, file=offer.file, chunk=1, advances=advances)
        await source.node.run_for(4)
    assert source.leases.holds(PARTITION, THIRD_NODE) == (advances or not is_urgent)
    await source.node.run_for(LEASE_S)
    assert not source.leases.holds(PARTITION, THIRD_NODE)


@in_virtual_time
async def test_fetches_from_a_dead_node_do_not_hold_up_one_from_a_live_node():
    transfer = Transfer()
    node = transfer.target.node
    for partition in range(20, 60):
        hosted = node.follower(partition)
        hosted.nodes[hosted.replica.leader] = THIRD_NODE
        hosted.replica.snapshots.request_repair(10)
        hosted.events.install(hosted)
    transfer.target.hosted.events.install(transfer.target.hosted)
    await node.run_for(2 * CALL_TIMEOUT_S)
    assert transfer.starts


@pytest.mark.parametrize("rate", [1_000, 20_000, RATE])
@pytest.mark.parametrize("slow_sides", [["source"], ["target"], ["source", "target"]])
@in_virtual_time
async def test_it_is_as_slow_as_it_was_set_and_never_counts_as_idle(slow_sides, rate):
    transfer, now, idle_s = Transfer(1 << 40), asyncio.get_running_loop().time, set()
    for side in slow_sides:
        getattr(transfer, side).pace.bytes_per_second = rate
    transfer.source.node.tasks.essential(transfer.source.sender.run())
    began, mending = now(), asyncio.create_task(transfer.completes())
    mending.add_done_callback(lambda _: times.append(now() - began))
    times = []
    while not mending.done():
        await asyncio.sleep(5)
        idle_s |= {each.idle_s for each in transfer.target.installer.copies()}
    assert mending.result()
    assert transfer.starts.count(0) == 1
    paid_bytes = sum(len(piece) for reply in transfer.replies[:-1] for piece in reply.pieces)
    assert times == [pytest.approx(paid_bytes / rate, rel=0.02)]
    assert max(idle_s, default=0) < COPY_IDLE_S


@in_virtual_time
async def test_a_follower_copies_at_a_quarter_of_the_rate_while_its_log_is_written():
    loop, follower = asyncio.get_running_loop(), Side(NODE, rate=1000)
    assert not follower.pace.is_busy()
    for flushes, seconds in ((40, 0.4), (10, 0.1)):
        await asyncio.sleep(1)
        follower.node.parts.flusher.flushes += flushes
        began = loop.time()
        await follower.pace.take(100)
        assert loop.time() - began == pytest.approx(seconds)


@pytest.mark.parametrize("is_source_busy", [False, True])
@in_virtual_time
async def test_only_a_source_with_clients_makes_the_follower_slow_down_and_write_early(is_source_busy, monkeypatch):
    transfer, sent = Transfer(DEFAULT_SNAPSHOT_BYTES_PER_SECOND), []
    monkeypatch.setattr(LmdbGeneration, "write_back", lambda _, start, end: sent.append(end - start))
    if is_source_busy:
        transfer.source.node.parts.level.current = lambda: LoadLevel.LOADED
    assert await transfer.completes()
    assert (transfer.target.pace.charge(CHUNK_BYTES) > 0) == is_source_busy
    assert set(sent) == ({CHUNK_BYTES} if is_source_busy else set())


@in_virtual_time
async def test_an_installation_does_not_wait_for_the_copy_of_another_store():
    transfer = Transfer()
    async with transfer.target.node.parts.replacer.lock, asyncio.timeout(10):
        assert await transfer.completes()


def lose_leader(side):
    side.hosted.raft.perform(side.hosted.replica.elections.leader_gone(1, side.node.clock.boottime()))


@in_virtual_time
async def test_another_peers_request_does_not_interrupt_a_download():
    transfer = Transfer()
    side = transfer.target
    lose_leader(side)
    side.hosted.lifecycle.lose_state()
    await side.node.run_for(10)
    side.hosted.events.install(side.hosted, LEADER)
    await side.node.run_for(0.1)
    assert transfer.starts == [0, 1]
    await side.ask()
    await side.node.run_for(3)
    assert (transfer.starts.count(0), side.installer.installed) == (1, 1)


@in_virtual_time
async def test_a_deposed_leader_cannot_contradict_a_commit_that_a_peer_has_named():
    """Figure 8 of the Raft paper: an entry of epoch 1 commits in epoch 3, and the leader of epoch 2 had another."""
    side = Side(NODE)
    replica, step = side.hosted.replica, side.hosted.raft.step
    step(Append(LEADER, REPLICA, 1, 0, 0, (Entry(1, 1, b"", FIRST_OF_EPOCH),), 0))
    lose_leader(side)
    await side.node.run_for(10)
    await side.ask(position=1, commit=1, commit_epoch=1, epoch=3)
    assert replica.commit == 1
    step(Append(replica_id(THIRD_NODE), REPLICA, 2, 0, 0, (Entry(2, 1, b"", FIRST_OF_EPOCH),), 0))
    assert not replica.is_contradicted
