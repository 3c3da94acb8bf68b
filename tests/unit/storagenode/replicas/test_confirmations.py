"""A leader without a lease holds its answers until a follower confirms it. The test plays the router and both peers."""

import asyncio

import pytest

from tests.support.builders.node import PARTITION, LoneNode, SilentTransport, acknowledge
from tests.support.builders.writes import HostedLeader
from tests.support.fakes.router import CLUSTER, ManualClock, settle
from tests.support.samples.partition import TABLE, item, key, put
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.cluster.wire import common_pb2, replication_pb2, storage_pb2
from trizone.storagenode.replicas import confirmations
from trizone.storagenode.replicas.confirmation_window import LATE_MAX_S, REQUESTS_MAX

GET = {"get": storage_pb2.Get(key=key("a", 1), consistent=True)}
PAGE = {"start": b"", "end": b"\xff", "limit": 10}
CURRENT = {
    "get": GET,
    "query": {"query": storage_pb2.Query(consistent=True, **PAGE)},
    "query from the leader": {"query": storage_pb2.Query(from_leader=True, **PAGE)},
    "transact_get": {"transact_get": storage_pb2.TransactGet(gets=[GET["get"]])},
    "statistics": {"statistics": storage_pb2.Statistics(current=True)},
    "write": {"delete": storage_pb2.Delete(key=key("missing", 1)), "operation_id": 5},
}
EVENTUAL = {
    "get": {"get": storage_pb2.Get(key=key("a", 1))},
    "query": {"query": storage_pb2.Query(**PAGE)},
    "statistics": {"statistics": storage_pb2.Statistics()},
}


class End:
    """The test's end of a stream. `sent` has the node's messages."""

    def __init__(self):
        self.sent = []
        self.coming = asyncio.Queue()

    def send_at_once(self, message):
        self.sent.append(message)
        return True

    async def receive(self):
        return await self.coming.get()

    def close(self):
        self.coming.put_nowait(None)


class Network(SilentTransport):
    def __init__(self):
        super().__init__()
        self.live_lanes = {}

    async def open_stream(self, _address, _method, to):
        end = End()
        if not to.is_bulk:
            self.live_lanes[to.node] = end
        return end


class Site:
    """Node 1 with leaders whose followers run on other machines."""

    async def start(self, partitions=(PARTITION,), *, knows_confirm=True):
        self.clock, self.router, self._network = ManualClock(), End(), Network()
        self._beat_fields = {"shares_clock": False} if knows_confirm else {}
        self.node = LoneNode(clock=self.clock, transport=self._network)
        self.node.answer_beats = lambda: None  # its replies would promise leases
        await settle()
        self.hosted, *_ = [self.node.leader(each) for each in partitions]
        self.node.accept_router(self.router)
        self.node.peers.beat()
        await settle()
        for peer in (2, 3):
            await self.answer(peer, self.asked(peer))
        return self

    async def send(self, *requests, partition=PARTITION):
        common = {"partition": partition, "table": TABLE.id, "schema_version": TABLE.schema_version}
        batch = [storage_pb2.Request(id=1, deadline_ms=5000, **common, **each) for each in requests]
        self.router.coming.put_nowait(storage_pb2.RequestBatch(cluster_id=CLUSTER, requests=batch).SerializeToString())
        await settle()

    def asked(self, peer):
        """Remove and return the beats and requests for confirmation that this peer has got."""
        lane = self._network.live_lanes[peer]
        frames, lane.sent = list(map(replication_pb2.PeerFrame.FromString, lane.sent)), []
        return [each for each in frames if each.WhichOneof("content") in ("beat", "confirm")]

    async def answer(self, peer, frames, unfollowed=()):
        packed = b"".join(each.to_bytes(8, "little") for each in unfollowed)
        for frame in frames:
            reply = replication_pb2.PeerFrame(cluster_id=CLUSTER, from_node=peer, to_node=1)
            if frame.HasField("beat"):
                fields = {"sequence": frame.beat.sequence, "lease": 0.6, "unfollowed": packed, **self._beat_fields}
                reply.beat_reply.CopyFrom(replication_pb2.BeatReply(**fields))
            else:
                reply.confirm_reply.CopyFrom(frame.confirm)
                reply.confirm_reply.unfollowed = packed
            self._network.live_lanes[peer].coming.put_nowait(reply.SerializeToString())
        await settle()

    @property
    def replies(self):
        return [reply for message in self.router.sent for reply in storage_pb2.ReplyBatch.FromString(message).replies]

    @property
    def results(self):
        return [each.WhichOneof("result") for each in self.replies]


@pytest.mark.parametrize("knows_confirm", [True, False], ids=["this release", "0.7.0"])
@pytest.mark.parametrize("kind", CURRENT)
@in_virtual_time
async def test_only_the_reply_to_a_later_message_releases_an_answer(kind, knows_confirm):
    site = await Site().start(knows_confirm=knows_confirm)
    site.node.peers.beat()
    await settle()
    earlier = site.asked(2)
    await site.send(CURRENT[kind])
    later = site.asked(2)
    assert [each.WhichOneof("content") for each in later] == ["confirm" if knows_confirm else "beat"]
    await site.answer(2, earlier)
    assert not site.results
    await site.answer(2, later)
    assert site.results == ["item" if kind == "get" else kind.split()[0]]


@pytest.mark.parametrize("kind", EVENTUAL)
@in_virtual_time
async def test_an_eventual_read_asks_nobody(kind):
    site = await Site().start()
    await site.send(EVENTUAL[kind])
    assert site.results == ["item" if kind == "get" else kind]
    assert not site.asked(2) + site.asked(3)


@in_virtual_time
async def test_a_node_that_no_longer_follows_confirms_nothing():
    site = await Site().start()
    await site.send(GET)
    await site.answer(2, site.asked(2), unfollowed=[PARTITION])
    assert not site.results
    await site.answer(3, site.asked(3))
    assert site.results == ["item"]


@in_virtual_time
async def test_the_commit_of_a_later_entry_confirms_and_that_of_an_earlier_one_does_not():
    site = await Site().start()
    await site.send({"put": put(item("a", 1), operation_id=5).put, "operation_id": 5})
    await site.send(GET)
    acknowledge(site.hosted)
    await settle()
    assert site.results == ["write"]
    await site.send({"put": put(item("b", 1), operation_id=6).put, "operation_id": 6})
    acknowledge(site.hosted)
    await settle()
    assert sorted(site.results) == ["item", "write", "write"]


@in_virtual_time
async def test_an_answer_that_rests_on_a_write_in_flight_needs_more_than_its_commit():
    site = await Site().start()
    leader = HostedLeader(site.hosted)
    leader.put(item("a", 1))
    leader.apply()
    delete = storage_pb2.Delete(key=key("a", 1))
    await site.send({"delete": delete, "operation_id": 1005})
    await site.send({"delete": delete, "operation_id": 1006})
    acknowledge(site.hosted)
    await settle()
    assert site.results == ["write"]
    await site.answer(3, site.asked(3))
    assert site.results == ["write", "write"]


@in_virtual_time
async def test_a_group_waits_for_all_of_its_leaders_and_is_declined_if_one_is_deposed():
    site = await Site().start([PARTITION, PARTITION + 1])
    runs = {"partitions": [PARTITION, PARTITION + 1], "counts": [1, 1], "epochs": [0, 0]}
    gets = {"gets": storage_pb2.Gets(keys=2 * [key("a", 1)], consistent=True, **runs)}
    await site.send(gets)
    await site.answer(2, site.asked(2))
    await site.send(gets)
    await site.answer(2, site.asked(2), unfollowed=[PARTITION])
    assert len(site.replies) == 1
    site.node.depose(site.hosted)
    await settle()
    assert [each.items.counts for each in site.replies] == [[1, 1], [0, 0]]


@in_virtual_time
async def test_a_deposed_leader_refuses_what_it_holds():
    site = await Site().start()
    await site.send(GET, CURRENT["write"])
    site.node.depose(site.hosted)
    await site.answer(2, site.asked(2))
    assert [each.refusal.reason for each in site.replies] == 2 * [common_pb2.Refusal.NOT_LEADER]


@in_virtual_time
async def test_without_replies_the_answers_and_requests_are_bounded(monkeypatch):
    monkeypatch.setattr(confirmations, "HELD_BYTES_MAX", 10 * confirmations.ANSWER_BYTES)
    monkeypatch.setattr(confirmations, "BUSY_CALLS", 100)
    site = await Site().start()
    for _ in range(12):
        await site.send(GET)
    assert site.results == 2 * ["refusal"]
    assert len(site.asked(2)) == REQUESTS_MAX
    site.clock.now += site.node.timing.lease
    site.node.peers.beat()
    await settle()
    assert site.results == 12 * ["refusal"]
    assert not site.node.peers.confirmations.waiting


@in_virtual_time
async def test_large_answers_leave_room_for_small_ones():
    site = await Site().start()
    held, refused = site.node.peers.confirmations, []
    for size in (*40 * [1 << 20], 100):
        held.hold({site.hosted: held.ticket(site.hosted)}, pytest.fail, lambda _, size=size: refused.append(size), size)
    assert set(refused) == {1 << 20}


@in_virtual_time
async def test_under_load_a_slow_followers_open_request_delays_nothing(monkeypatch):
    site = await Site().start()
    site.node.peers.link(2).confirming.round_trip_s = 0.015
    await site.send(GET)
    assert site.asked(2)
    await site.answer(3, site.asked(3))
    monkeypatch.setattr(confirmations, "BUSY_CALLS", 1)
    await site.send(GET)
    await site.answer(3, site.asked(3))
    assert site.results == 2 * ["item"]


@in_virtual_time
async def test_lone_reads_do_not_wait_for_a_frozen_follower():
    site = await Site().start()
    for count in range(1, 3 * REQUESTS_MAX):
        await site.send(GET)
        await site.answer(3, site.asked(3))
        assert site.results == count * ["item"]


@in_virtual_time
async def test_under_load_one_small_request_serves_all_partitions_and_a_late_follower_is_passed_over():
    partitions = range(PARTITION, PARTITION + 20)
    site = await Site().start(partitions)
    await site.send(*confirmations.BUSY_CALLS * [GET])
    for partition in partitions:
        await site.send(GET, partition=partition)
    asked = {peer: site.asked(peer) for peer in (2, 3)}
    other, late = sorted(asked, key=lambda peer: len(asked[peer]))
    assert (len(asked[late]), len(asked[other])) == (1, 0)
    site.clock.now += LATE_MAX_S
    await site.node.run_for(LATE_MAX_S)
    (request,) = site.asked(other)
    assert request.confirm.ByteSize() < 16
    await site.answer(other, [request])
    assert site.results == (confirmations.BUSY_CALLS + len(partitions)) * ["item"]
    await site.send(GET)
    assert (len(site.asked(late)), len(site.asked(other))) == (0, 1)
