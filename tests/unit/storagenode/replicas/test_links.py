"""The link to one other node: what its answers mean to the replicas that asked."""

import asyncio
from typing import Any
from unittest.mock import Mock

import pytest

from tests.support.builders.node import PARTITION, LoneNode, SilentTransport, replica_id
from tests.support.fakes.router import CLUSTER, ManualClock, settle
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.cluster.wire import replication_pb2
from trizone.replication.messages import Append, Entry, VoteRequest
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.links import (
    BATCH_BYTES,
    CONTROL_METHOD,
    LARGE_BYTES,
    PARTITIONS_PER_TURN,
    RECONNECT_INTERVAL_S,
    REPLY_TIMEOUT_S,
    SILENCE_TIMEOUT_S,
    WINDOW_BATCHES,
    PeerLink,
)

OURS = replica_id(1)
THEIRS = replica_id(2)
ACCEPTED = replication_pb2.Appended(
    partition=PARTITION, from_replica=THEIRS, to_replica=OURS, epoch=1, accepted=True, match=3
)


class Pipe:
    """A stream whose other end is the test."""

    def __init__(self) -> None:
        self.sent: asyncio.Queue[replication_pb2.PeerFrame] = asyncio.Queue()
        self.coming: asyncio.Queue[bytes | None] = asyncio.Queue()
        self.closed = asyncio.Event()

    def send_at_once(self, message: bytes) -> bool:
        frame = replication_pb2.PeerFrame.FromString(message)
        if frame.WhichOneof("content"):  # not a mere greeting
            self.sent.put_nowait(frame)
        return True

    async def send(self, message: bytes) -> None:
        self.send_at_once(message)

    async def receive(self) -> bytes | None:
        return await self.coming.get()

    def close(self) -> None:
        self.closed.set()
        self.coming.put_nowait(None)

    async def next_appends(self) -> replication_pb2.AppendBatch:
        """The next batch that the link sent."""
        async with asyncio.timeout(5):
            while not (frame := await self.sent.get()).HasField("appends"):
                pass
        return frame.appends

    def answer(self, sequence: int, *appended: replication_pb2.Appended) -> None:
        """Answer the batch of this number."""
        self.put(appended=replication_pb2.AppendBatchReply(sequence=sequence, appended=appended))

    def put(self, **content: Any) -> None:
        """Send the link a frame from node 2."""
        frame = replication_pb2.PeerFrame(cluster_id=CLUSTER, from_node=2, to_node=1, **content)
        self.coming.put_nowait(frame.SerializeToString())


class Pipes(SilentTransport):
    """A network on which the test is node 2. The link opens its live lane first, and then its bulk lane."""

    def __init__(self) -> None:
        super().__init__()
        self.lanes: list[Pipe] = []
        self.control = Pipe()

    async def open_stream(self, address: str, method: str, _to) -> Pipe:
        if address != "n2:1":
            return await super().open_stream(address, method)
        if method == CONTROL_METHOD:
            return self.control
        self.lanes.append(Pipe())
        return self.lanes[-1]


async def linked() -> tuple[LoneNode, PeerLink, Pipe]:
    """Return a node, its connected link to node 2, and the pipe of that link's live lane."""
    node = LoneNode(clock=ManualClock(), transport=Pipes())
    await settle()
    return node, node.peers.link(2), node.transport.unchecked.lanes[0]


def leader_with_news(node: LoneNode, partition: int = PARTITION, size: int = 1) -> HostedReplica:
    """Open a leader whose third entry has yet to be sent."""
    hosted = node.leader(partition)
    hosted.propose(bytes(size))
    return hosted


def broken_lanes(hosted: HostedReplica) -> Mock:
    """Record the calls that tell the replica of a lost Append."""
    sending = hosted.replica.sending
    sending.lane_broken = Mock(wraps=sending.lane_broken)
    return sending.lane_broken


@in_virtual_time
async def test_an_answer_reaches_the_replica_that_asked() -> None:
    node, _, pipe = await linked()
    hosted = leader_with_news(node)
    broken = broken_lanes(hosted)
    pipe.answer((await pipe.next_appends()).sequence, ACCEPTED)
    await settle()
    assert hosted.replica.match_of(THEIRS) == 3
    broken.assert_not_called()


@in_virtual_time
async def test_a_replica_that_is_not_open_there_yet_is_asked_again_later() -> None:
    node, link, pipe = await linked()
    hosted = leader_with_news(node)
    broken = broken_lanes(hosted)
    pipe.answer((await pipe.next_appends()).sequence)
    await settle()
    broken.assert_called_once_with(THEIRS)
    assert pipe.sent.empty(), "it waits for the next beat's answer"
    link.wake(hosted, THEIRS)
    batch = await pipe.next_appends()
    assert [append.partition for append in batch.appends] == [PARTITION]


@in_virtual_time
async def test_an_answer_to_another_batch_means_nothing() -> None:
    node, link, pipe = await linked()
    hosted = leader_with_news(node)
    broken = broken_lanes(hosted)
    sequence = (await pipe.next_appends()).sequence
    pipe.answer(sequence - 1)
    await settle()
    broken.assert_not_called()
    pipe.answer(sequence)
    pipe.answer(sequence)
    link.wake(hosted, THEIRS)
    pipe.answer((await pipe.next_appends()).sequence, ACCEPTED)
    await settle()
    assert hosted.replica.match_of(THEIRS) == 3
    broken.assert_called_once_with(THEIRS)


@in_virtual_time
async def test_a_lane_whose_batch_got_lost_is_connected_anew() -> None:
    """No beat would tell, as long as the other lane is answered; and nothing else is sent on this one."""
    node, link, pipe = await linked()
    leader_with_news(node)
    await pipe.next_appends()
    node.clock.now += REPLY_TIMEOUT_S
    link.beat()
    assert not pipe.closed.is_set()
    node.clock.now += 0.01
    link.beat()
    assert pipe.closed.is_set()


@in_virtual_time
async def test_an_answered_lane_is_left_alone() -> None:
    node, link, pipe = await linked()
    leader_with_news(node)
    pipe.answer((await pipe.next_appends()).sequence, ACCEPTED)
    await settle()
    node.clock.now += 10 * REPLY_TIMEOUT_S
    link.beat()
    assert not pipe.closed.is_set()


@in_virtual_time
async def test_a_node_that_had_nothing_to_answer_for_long_was_not_silent() -> None:
    """Who wins several elections at once beats with each of them. The votes for the next ones are on the same lane."""
    node, link, pipe = await linked()
    node.clock.now += 10 * SILENCE_TIMEOUT_S
    for partition in range(3):
        link.beats.enrol(partition, epoch=2)
        link.beat()
    assert not pipe.closed.is_set()
    node.clock.now += SILENCE_TIMEOUT_S
    link.beat()
    assert not pipe.closed.is_set()
    node.clock.now += 0.01
    link.beat()
    assert pipe.closed.is_set()


@pytest.mark.parametrize("count", [1, 3 * PARTITIONS_PER_TURN])
@in_virtual_time
async def test_one_frame_of_votes_waits_for_the_first_connection(count):
    node = LoneNode(transport=Pipes())
    hosted = node.follower()
    for _ in range(count):
        node.peers.link(2).send(hosted, VoteRequest(OURS, THEIRS, 1, 0, 0))
    await settle()
    pipe = node.transport.unchecked.lanes[0]
    assert len(pipe.sent.get_nowait().votes.requests) == min(count, PARTITIONS_PER_TURN)
    assert pipe.sent.empty()


@in_virtual_time
async def test_votes_of_one_turn_share_bounded_frames_and_stay_ahead_of_a_later_beat() -> None:
    node, link, pipe = await linked()
    hosted = node.follower()
    for epoch in range(PARTITIONS_PER_TURN + 2):
        link.send(hosted, VoteRequest(OURS, THEIRS, epoch, 0, 0))
    link.beats.enrol(PARTITION, 1)
    link.beat()
    frames = [await pipe.sent.get() for _ in range(3)]
    assert [len(frame.votes.requests) for frame in frames] == [PARTITIONS_PER_TURN, 2, 0]
    assert frames[2].HasField("beat")


@in_virtual_time
async def test_appends_of_many_partitions_leave_in_bounded_batches() -> None:
    node, _, pipe = await linked()
    for number in range(PARTITIONS_PER_TURN + 2):
        leader_with_news(node, number + 1)
    first = await pipe.next_appends()
    pipe.answer(first.sequence)
    second = await pipe.next_appends()
    assert (len(first.appends), len(second.appends)) == (PARTITIONS_PER_TURN, 2)


@in_virtual_time
async def test_a_stall_of_this_node_is_no_reason_to_reconnect() -> None:
    node, link, pipe = await linked()
    leader_with_news(node)
    link.beat()
    await pipe.next_appends()
    node.clock.now += 10.0
    link.beat(stalled=9.9)
    assert not pipe.closed.is_set()
    link.beat()
    assert pipe.closed.is_set()


@pytest.mark.parametrize(("size", "passes"), [(BATCH_BYTES, True), (9, False)])
@in_virtual_time
async def test_a_beat_passes_a_large_batch(size: int, passes: bool) -> None:
    node, link, live = await linked()
    leader_with_news(node, size=size)
    await live.next_appends()
    link.beat()
    await live.sent.get()  # the control lane opens only now
    await settle()
    link.beat()
    await settle()
    assert (node.transport.unchecked.control.sent.qsize(), live.sent.qsize()) == ((1, 0) if passes else (0, 1))


@in_virtual_time
async def test_a_large_batch_that_needs_longer_is_not_sent_again_forever() -> None:
    """Each new stream begins with a small probe, whose quick answer says nothing about large batches."""
    node, link, pipe = await linked()
    hosted = node.follower()  # it sends nothing by itself, so the test chooses the size of every batch

    async def survives(size: int, seconds: float) -> bool:
        nonlocal pipe
        if pipe.closed.is_set():
            await node.run_for(2 * RECONNECT_INTERVAL_S)
            pipe = node.transport.unchecked.lanes[-1]
        hosted.replica.sending.append_for = lambda peer, _: Append(OURS, peer, 1, 0, 0, (Entry(1, 1, bytes(size)),), 0)
        link.wake(hosted, THEIRS)
        batch = await pipe.next_appends()
        node.clock.now += seconds
        link.beat()
        pipe.answer(batch.sequence, ACCEPTED)
        await settle()
        return not pipe.closed.is_set()

    assert not await survives(BATCH_BYTES, 5)
    assert await survives(0, 0)
    assert await survives(BATCH_BYTES, 5)
    assert await survives(BATCH_BYTES, 5)
    assert not await survives(0, 5), "a small batch was lost"
    assert not await survives(BATCH_BYTES, 60)
    assert await survives(BATCH_BYTES, 0)
    assert not await survives(BATCH_BYTES, 5), "the link is fast again"


@in_virtual_time
async def test_an_ignored_append_is_sent_again_even_if_the_replica_follows_by_now() -> None:
    node, _, pipe = await linked()
    leader_with_news(node)
    pipe.answer((await pipe.next_appends()).sequence)
    pipe.put(beat_reply={"sequence": 1})
    assert (await pipe.next_appends()).sequence == 2


async def measured(beat_ms=2.0, *, has_cpu=True, peer_has_cpu=True):
    """Return a node, its link, the live pipe and a leader with nothing in flight, after some beats of this duration."""
    node, link, pipe = await linked()
    hosted = leader_with_news(node)
    pipe.answer((await pipe.next_appends()).sequence, ACCEPTED)
    node.peers.vitals.has_spare_cpu = has_cpu
    for _ in range(3):
        link.beat()
        beat = (await pipe.sent.get()).beat
        node.clock.now += beat_ms / 1000
        pipe.put(beat_reply={"sequence": beat.sequence, "has_spare_cpu": peer_has_cpu})
        await settle()
    return node, link, pipe, hosted


async def batches_for(hosted, pipe, entries, size=1):
    """Propose entries one by one, and return the numbers of the batches that leave without any answer."""
    for _ in range(entries):
        hosted.propose(bytes(size))
        await settle()
    return [pipe.sent.get_nowait().appends.sequence for _ in range(pipe.sent.qsize())]


@pytest.mark.parametrize(
    ("link", "size", "batches"),
    [
        ({}, 1, WINDOW_BATCHES),
        ({}, LARGE_BYTES // 2, 2),
        ({"beat_ms": 0.2}, 1, 1),
        ({"has_cpu": False}, 1, 1),
        ({"peer_has_cpu": False}, 1, 1),
    ],
)
@in_virtual_time
async def test_a_bounded_window_opens_only_on_a_slow_link_with_spare_cpu(link, size, batches):
    _, _, pipe, hosted = await measured(**link)
    assert len(await batches_for(hosted, pipe, WINDOW_BATCHES + 2, size)) == batches


@in_virtual_time
async def test_a_lost_batch_times_out_although_later_ones_are_answered():
    node, link, pipe, hosted = await measured()
    await batches_for(hosted, pipe, 1)
    node.clock.now += REPLY_TIMEOUT_S
    second, _ = await batches_for(hosted, pipe, 2)
    pipe.answer(second, ACCEPTED)
    await settle()
    node.clock.now += 0.01
    link.beat()
    assert pipe.closed.is_set()


@in_virtual_time
async def test_a_window_of_rejections_causes_one_probe():
    _, _, pipe, hosted = await measured()
    rejected = replication_pb2.Appended(
        partition=PARTITION, from_replica=THEIRS, to_replica=OURS, epoch=1, match=3, hint_epoch=1
    )
    sequences = await batches_for(hosted, pipe, 5)
    for sequence in sequences:
        pipe.answer(sequence, rejected)
        await settle()
    assert (len(sequences), pipe.sent.qsize()) == (5, 1)


@pytest.mark.parametrize(("beat_ms", "batch_s", "passes"), [(20, 0.2, True), (0.2, 0.2, False), (2, 0.005, False)])
@in_virtual_time
async def test_another_partitions_small_append_passes_a_large_one_only_on_a_full_link(beat_ms, batch_s, passes):
    node, _, live, hosted = await measured(beat_ms)
    (first,) = await batches_for(hosted, live, 1, 300_000)
    node.clock.now += batch_s
    live.answer(first, ACCEPTED)
    await settle()
    await batches_for(hosted, live, 2, 300_000)
    leader_with_news(node, PARTITION + 1)
    await settle()
    frames = [live.sent.get_nowait() for _ in range(live.sent.qsize())]
    assert [each.partition for frame in frames for each in frame.appends.appends] == [PARTITION + 1] * passes
    assert node.transport.unchecked.lanes[1].sent.qsize() == passes


@in_virtual_time
async def test_a_large_append_returns_to_the_live_lane_when_the_bulk_lane_breaks():
    node, link, live, hosted = await measured()
    link.large_batch_s = 1.0
    assert not await batches_for(hosted, live, 1, 300_000)
    node.transport.unchecked.lanes[1].close()
    await settle()
    assert live.sent.get_nowait().ByteSize() > 300_000
