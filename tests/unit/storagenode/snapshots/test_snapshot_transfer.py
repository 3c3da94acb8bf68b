"""A snapshot on its way from a leader's node to a follower's: by chunks, resumed, checked, and no faster than set."""

import asyncio
from collections.abc import Callable, Coroutine
from random import Random
from typing import Any

import pytest

from tests.support.builders.node import (
    DATA,
    PARTITION,
    LoneNode,
    SilentTransport,
    replica_id,
)
from tests.support.fakes.router import CLUSTER
from tests.support.simulated.machine import SimulatedClock
from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.net.transport import TransportError
from trizone.cluster.runtime.pace import HURRY, Pace
from trizone.cluster.settings import DEFAULT_SNAPSHOT_BYTES_PER_SECOND
from trizone.cluster.wire import replication_pb2
from trizone.replication.messages import FIRST_OF_EPOCH, Append, Entry
from trizone.storagenode.core.load_level import LoadLevel
from trizone.storagenode.replicas.health import Damage, Found
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.snapshots.installer import CALL_TIMEOUT_S, FetchOutcome, _Fetch
from trizone.storagenode.snapshots.source import METHOD
from trizone.storagenode.storage.snapshot_folder import Snapshot, SnapshotFolder, SnapshotReader, SnapshotWriter
from trizone.storagenode.storage.snapshot_manifest import CHUNK_BYTES, Manifest, encode_manifest

SOURCE_NODE, NODE, THIRD_NODE = 1, 2, 3
LEADER = replica_id(SOURCE_NODE)
REPLICA = replica_id(NODE)
FOLDER = f"{DATA}/snapshots"
RATE = 4 * CHUNK_BYTES
CONTENT = Random(1).randbytes(5 * CHUNK_BYTES + 77)
Request = replication_pb2.SnapshotRequest
Reply = replication_pb2.SnapshotReply


class Side:
    """One node and its replica, which leads on the source's node."""

    def __init__(self, node: int, wire: Wire | None = None, rate: int = RATE) -> None:
        self.node = LoneNode(node, transport=wire, snapshot_bytes_per_second=rate)
        self.hosted = self.node.leader() if node == SOURCE_NODE else self.node.follower()
        self.node.write_log()
        self.disk = self.node.disk
        self.folder = self.node.parts.folder
        self.source = self.node.snapshots.source
        self.installer = self.node.snapshots.installer
        self.pace = self.node.snapshots.copier.pace

    def put(self, position: int, content: bytes = CONTENT, replica: int = LEADER) -> Snapshot:
        """A durable snapshot on this node."""
        writer = self.folder.begin(PARTITION, replica, position)
        for at in range(0, len(content), CHUNK_BYTES):
            writer.write(content[at : at + CHUNK_BYTES])
        manifest = Manifest(PARTITION, replica, position, 3, 1, b"members", 0, ())
        return self.folder.add(replica, writer.finish(manifest))


class Wire(SilentTransport):
    """Carries calls from the follower's node to the leader's. `fault` may raise, or change a reply."""

    def __init__(self, source: Side) -> None:
        super().__init__()
        self.source = source
        self.replies: list[Reply] = []
        self.fault: Callable[[int, Reply], Reply] = lambda _, reply: reply

    async def call(self, address: str, method: str, message: bytes, timeout: float, to) -> bytes:  # noqa: ASYNC109
        """One request and its answer."""
        assert (address, to.node, method, timeout > 0) == (f"n{SOURCE_NODE}:1", SOURCE_NODE, METHOD, True)
        async with asyncio.timeout(timeout):
            reply = Reply.FromString(await self.source.source.serve(message))
        self.replies.append(reply)
        return self.fault(len(self.replies), reply).SerializeToString()


class Transfer:
    """Both sides."""

    def __init__(self, rate: int) -> None:
        self.source = Side(SOURCE_NODE, rate=rate)
        self.wire = Wire(self.source)
        self.target = Side(NODE, self.wire, rate)
        self.target.hosted.replica.snapshots.request_repair(10)

    @property
    def chunks(self) -> list[int]:
        """The numbers of the chunks that were sent."""
        return [reply.chunk for reply in self.wire.replies if reply.state == Reply.CHUNK]

    async def fetch(self) -> Snapshot | None:
        """What the installer fetches."""
        return await self.target.installer._fetch(self.target.hosted, _Fetch())

    def content(self) -> bytes:
        """What is durable on the target after a power cut."""
        self.target.disk.crash(Random(3))
        folder = SnapshotFolder(self.target.disk, FOLDER)
        folder.open()
        snapshot = folder.newest(PARTITION, REPLICA)
        assert snapshot is not None
        return b"".join(folder.chunks(snapshot))


def run(story: Callable[[Transfer], Coroutine[Any, Any, None]], rate: int = RATE) -> None:
    """Run a story in virtual time."""

    async def main() -> None:
        await story(Transfer(rate))

    run_virtual(main())


def test_it_arrives_whole_and_durable() -> None:
    async def story(transfer: Transfer) -> None:
        transfer.source.put(12)
        snapshot = await transfer.fetch()
        assert snapshot is not None
        assert (snapshot.position, snapshot.manifest.replica, snapshot.manifest.membership) == (12, LEADER, b"members")
        assert transfer.chunks == [0, 1, 2, 3, 4, 5]
        assert max(len(reply.data) for reply in transfer.wire.replies) <= 1 << 20
        assert transfer.content() == CONTENT

    run(story)


def test_it_goes_on_where_the_connection_broke() -> None:
    async def story(transfer: Transfer) -> None:
        transfer.source.put(12)

        def broken(number: int, reply: Reply) -> Reply:
            if number in (3, 4):
                raise TransportError("cut")
            return reply

        transfer.wire.fault = broken
        assert await transfer.fetch() is not None
        assert transfer.chunks == [0, 1, 2, 2, 2, 3, 4, 5]
        assert transfer.content() == CONTENT

    run(story)


def test_a_harmed_chunk_is_asked_for_again() -> None:
    async def story(transfer: Transfer) -> None:
        transfer.source.put(12)

        def harmed(number: int, reply: Reply) -> Reply:
            changed = Reply.FromString(reply.SerializeToString())
            if number == 2:
                changed.data = b"?" + changed.data[1:]
            elif number == 4:
                changed.data = changed.data[:-1]
            elif number == 6:
                changed.chunk += 1
            return changed

        transfer.wire.fault = harmed
        assert await transfer.fetch() is not None
        assert transfer.chunks == [0, 1, 1, 2, 2, 3, 3, 4, 5]
        assert transfer.content() == CONTENT

    run(story)


def test_another_snapshot_begins_anew() -> None:
    """Another leader has another one; so has the same one that found its own damaged."""

    async def story(transfer: Transfer) -> None:
        transfer.source.put(12)
        other = Side(SOURCE_NODE)
        content = CONTENT[::-1]
        other.put(15, content)

        def changes(number: int, reply: Reply) -> Reply:
            if number == 3:
                transfer.wire.source = other
            return reply

        transfer.wire.fault = changes
        snapshot = await transfer.fetch()
        assert snapshot is not None
        assert snapshot.position == 15
        assert transfer.chunks == [0, 1, 2, 0, 1, 2, 3, 4, 5]
        assert len(transfer.target.disk.list(FOLDER)) == 2
        assert transfer.content() == content

    run(story)


def test_a_newer_one_does_not_disturb_the_one_under_way() -> None:
    async def story(transfer: Transfer) -> None:
        transfer.source.put(12)

        def newer(number: int, reply: Reply) -> Reply:
            if number == 3:
                transfer.source.folder.remove_older(transfer.source.put(20, b"newer"))
            return reply

        transfer.wire.fault = newer
        snapshot = await transfer.fetch()
        assert snapshot is not None
        assert snapshot.position == 12
        assert transfer.content() == CONTENT
        assert transfer.source.node.snapshots.trimmer.sending[PARTITION].position == 12, "the log after it stays"

    run(story)


@pytest.mark.parametrize("closer", ["a second follower", "idleness"])
def test_a_file_that_is_closed_during_a_read_is_not_taken_for_damage(closer):
    async def story(transfer):
        source, snapshot, calls = transfer.source.source, transfer.source.put(12), []

        async def slow(work):
            calls.append(work)
            if len(calls) == 2 and closer == "idleness":
                source._close(PARTITION)
            elif len(calls) == 2:
                await source._begin(transfer.source.hosted, Request(from_node=NODE))
            return work()

        transfer.source.node.parts.executor.run = slow
        await asyncio.wait_for(transfer.fetch(), 30)
        assert transfer.source.folder.newest(PARTITION, LEADER) == snapshot
        assert transfer.content() == CONTENT

    run(story)


def test_a_replica_that_gets_its_state_elsewhere_takes_no_snapshot_until_its_fetch_ends():
    async def story(transfer):
        hosted, may_take = transfer.target.hosted, []
        transfer.source.put(12)

        def derived(_, reply):
            hosted.replica.snapshots.cancel_repair()
            may_take.append(hosted.allows(StorePurpose.SNAPSHOT))
            return reply

        transfer.wire.fault = derived
        await transfer.target.installer.mend(hosted, LEADER)
        assert [*may_take, hosted.allows(StorePurpose.SNAPSHOT)] == [False, True]

    run(story)


def test_a_replica_that_awaits_a_snapshot_sends_none() -> None:
    async def story(transfer: Transfer) -> None:
        transfer.source.put(12)
        transfer.source.hosted.replica.snapshots.request_repair(20)
        assert await transfer.target.installer.mend(transfer.target.hosted, LEADER) is FetchOutcome.REFUSED
        assert [reply.state for reply in transfer.wire.replies] == [Reply.NONE]

    run(story)


def test_one_that_is_replaced_just_when_it_is_asked_for_is_asked_for_again() -> None:
    """It goes between the look at what there is and the opening of its file."""

    async def story(transfer: Transfer) -> None:
        folder = transfer.source.folder
        older, read = transfer.source.put(12), folder.read

        def replaced(snapshot: Snapshot) -> SnapshotReader:
            if snapshot == older:
                folder.remove(older)
                transfer.source.put(15)
            return read(snapshot)

        transfer.source.folder.read = replaced  # type: ignore[method-assign]
        snapshot = await transfer.fetch()
        assert snapshot is not None
        assert snapshot.position == 15
        assert transfer.wire.replies[0].state == Reply.PREPARING
        assert transfer.content() == CONTENT

    run(story)


def test_one_that_does_not_reach_far_enough_is_made_first() -> None:
    async def story(transfer: Transfer) -> None:
        transfer.source.put(9)

        def prepared(number: int, reply: Reply) -> Reply:
            if number == 2:
                assert transfer.source.node.snapshots.keeper.is_wanted(transfer.source.hosted)
                transfer.source.put(30)
            return reply

        transfer.wire.fault = prepared
        snapshot = await transfer.fetch()
        assert snapshot is not None
        assert snapshot.position == 30
        assert [reply.state for reply in transfer.wire.replies[:3]] == [Reply.PREPARING, Reply.PREPARING, Reply.CHUNK]

    run(story)


def test_the_source_notices_its_own_damage() -> None:
    async def story(transfer: Transfer) -> None:
        snapshot = transfer.source.put(12)
        transfer.source.disk.flip_bit(f"{FOLDER}/{snapshot.name}.data", 3 * CHUNK_BYTES + 5)

        def repaired(_: int, reply: Reply) -> Reply:
            if reply.state == Reply.PREPARING:
                assert transfer.source.folder.newest(PARTITION, LEADER) is None
                transfer.source.put(13)
            return reply

        transfer.wire.fault = repaired
        fetched = await transfer.fetch()
        assert fetched is not None
        assert fetched.position == 13
        assert transfer.chunks == [0, 1, 2, 0, 1, 2, 3, 4, 5]
        assert transfer.content() == CONTENT

    run(story)


@pytest.mark.parametrize("change", ["not wanted", "no leader", "dropped"])
def test_it_ends_when_it_is_of_no_use_any_more(change: str) -> None:
    async def story(transfer: Transfer) -> None:
        transfer.source.put(12)
        hosted = transfer.target.hosted

        def changes(number: int, reply: Reply) -> Reply:
            if number == 3:
                if change == "not wanted":
                    hosted.replica.snapshots.cancel_repair()
                elif change == "no leader":
                    hosted.raft.perform(hosted.replica.elections.leader_gone(1, transfer.target.node.clock.boottime()))
                else:
                    transfer.target.node.drop(hosted)
            return reply

        transfer.wire.fault = changes
        assert await transfer.fetch() is None
        assert transfer.chunks == [0, 1, 2]
        assert transfer.target.disk.list(FOLDER) == []

    run(story)


def test_a_repair_stops_fetching_once_its_replica_is_dropped() -> None:
    """A dropped replica forgets its leader, but a repair names its own source."""

    async def story(transfer: Transfer) -> None:
        transfer.source.put(12)
        target = transfer.target

        def drops(number: int, reply: Reply) -> Reply:
            if number == 3:
                target.node.drop(target.hosted)
            return reply

        transfer.wire.fault = drops
        await target.installer.mend(target.hosted, LEADER)
        assert transfer.chunks == [0, 1, 2]

    run(story)


def test_fetches_from_a_dead_node_do_not_hold_up_one_from_a_live_node():
    async def story(transfer):
        node, call = transfer.target.node, transfer.wire.call

        async def third_is_dead(address, method, message, timeout_s, to):
            if address != "n3:1":
                return await call(address, method, message, timeout_s, to)
            await asyncio.sleep(timeout_s)
            raise TransportError("no answer")

        transfer.wire.call = third_is_dead
        for partition in range(20, 60):
            hosted = node.follower(partition)
            hosted.nodes[hosted.replica.leader] = 3
            hosted.replica.snapshots.request_repair(10)
            hosted.events.install(hosted)
        transfer.target.hosted.events.install(transfer.target.hosted)
        await node.run_for(2 * CALL_TIMEOUT_S)
        assert transfer.wire.replies

    run(story)


def test_it_is_as_slow_as_it_was_set() -> None:
    """Here 4 MiB a second, for what is sent and for what is received."""

    async def story(transfer: Transfer) -> None:
        transfer.source.put(12)
        loop = asyncio.get_running_loop()
        began = loop.time()
        await transfer.fetch()
        least = len(CONTENT) / (4 * CHUNK_BYTES)
        assert 2 * least <= loop.time() - began + 0.001 < 2.1 * least

    run(story)


@pytest.mark.parametrize("rate", [1_000, 20_000])
@pytest.mark.parametrize("slow_side", ["source", "target"])
def test_it_arrives_when_one_chunk_takes_longer_than_a_call_may(slow_side, rate):
    async def story(transfer):
        getattr(transfer, slow_side).pace.bytes_per_second = rate
        transfer.source.put(12)
        loop = asyncio.get_running_loop()
        loop.call_later(2, transfer.source.put, 13, b"a newer snapshot must not restart the transfer")
        began = loop.time()
        await transfer.fetch()
        assert transfer.chunks == [0, 1, 2, 3, 4, 5]
        assert transfer.content() == CONTENT
        assert loop.time() - began == pytest.approx(len(CONTENT) / rate, rel=0.1)

    run(story)


def test_an_earlier_stall_of_the_source_does_not_slow_a_transfer() -> None:
    async def story(transfer: Transfer) -> None:
        transfer.source.pace.bytes_per_second = CHUNK_BYTES // 2
        transfer.source.put(12)
        await asyncio.sleep(1000)  # the source does not read its time meanwhile
        async with asyncio.timeout(15):
            await transfer.fetch()
        assert Reply.PACED in [reply.state for reply in transfer.wire.replies]
        assert transfer.content() == CONTENT

    run(story)


@pytest.mark.parametrize("wrong", ["cluster", "node", "partition", "state"])
def test_a_request_to_the_wrong_node_gets_no_snapshot(wrong: str) -> None:
    async def story(transfer: Transfer) -> None:
        transfer.source.put(12)
        request = Request(cluster_id=CLUSTER, from_node=NODE, to_node=SOURCE_NODE, partition=PARTITION, position=10)
        if wrong == "cluster":
            request.cluster_id = "other"
        elif wrong == "node":
            request.to_node = 99
        elif wrong == "partition":
            request.partition = 8
        else:
            transfer.source.hosted.lifecycle.lose_state()
        reply = Reply.FromString(await transfer.source.source.serve(request.SerializeToString()))
        assert reply == Reply(state=Reply.NONE)

    run(story)


def test_pace_holds_its_rate_over_many_small_steps() -> None:
    async def story() -> None:
        loop = asyncio.get_running_loop()
        hurries = False
        pace = Pace(1000, SimulatedClock(), lambda: False, is_urgent=lambda: hurries)
        began = loop.time()
        await asyncio.gather(*(pace.take(10) for _ in range(50)))
        for _ in range(50):
            await pace.take(10)
        assert loop.time() - began == pytest.approx(1.0)
        await asyncio.sleep(10.0)
        began = loop.time()
        await pace.take(500)
        assert loop.time() - began == pytest.approx(0.5), "what was not used is not saved up"
        hurries, began = True, loop.time()
        await pace.take(500)
        assert loop.time() - began == pytest.approx(0.5 / HURRY)

    run_virtual(story())


def test_a_follower_copies_at_a_quarter_of_the_rate_while_its_log_is_written() -> None:
    async def story(transfer) -> None:
        loop, follower = asyncio.get_running_loop(), transfer.target
        assert not follower.pace.is_busy()
        for flushes, seconds in ((40, 0.4), (10, 0.1)):
            await asyncio.sleep(1)
            follower.node.parts.flusher.flushes += flushes
            began = loop.time()
            await follower.pace.take(100)
            assert loop.time() - began == pytest.approx(seconds)

    run(story, 1000)


@pytest.mark.parametrize("is_source_busy", [False, True])
def test_the_default_rate_limits_a_follower_only_while_its_source_has_clients(is_source_busy):
    async def story(transfer):
        if is_source_busy:
            transfer.source.node.parts.level.current = lambda: LoadLevel.LOADED
        transfer.source.put(12)
        await transfer.fetch()
        assert (transfer.target.pace.charge(CHUNK_BYTES) > 0) == is_source_busy

    run(story, DEFAULT_SNAPSHOT_BYTES_PER_SECOND)


@pytest.mark.parametrize(("is_source_busy", "sync_bytes"), [(False, 16 << 20), (True, 1 << 20)])
def test_a_download_syncs_often_only_while_its_source_has_clients(is_source_busy, sync_bytes, monkeypatch):
    write, asked = SnapshotWriter.write, []

    async def story(transfer):
        if is_source_busy:
            transfer.source.node.parts.level.current = lambda: LoadLevel.LOADED
        transfer.source.put(12)
        monkeypatch.setattr(SnapshotWriter, "write", lambda *given: (asked.append(given[2]), write(*given)))
        await transfer.fetch()

    run(story)
    assert set(asked) == {sync_bytes}


async def ask(side, **fields):
    to_node = side.node.identity.node
    request = Request(cluster_id=CLUSTER, from_node=THIRD_NODE, to_node=to_node, partition=PARTITION, **fields)
    await side.source.serve(request.SerializeToString())


def lose_leader(side):
    side.hosted.raft.perform(side.hosted.replica.elections.leader_gone(1, side.node.clock.boottime()))


@pytest.mark.parametrize("store", ["intact", "lost", "damaged"])
def test_a_rejected_snapshot_goes_only_if_the_store_can_supply_another(store):
    async def story(transfer):
        side = transfer.source
        snapshot = side.put(12, b"no rows")
        if store == "lost":
            side.hosted.lifecycle.lose_state()
        elif store == "damaged":
            side.hosted.lifecycle.change_health(Found(Damage.STORE, "a bit flipped"))
        await ask(side, manifest=encode_manifest(snapshot.manifest), damaged=True)
        await side.node.run_for(1)
        assert side.folder.all(PARTITION, LEADER) == ([] if store == "intact" else [snapshot])

    run(story)


def test_another_peers_request_does_not_interrupt_a_download():
    async def story(transfer):
        side = transfer.target
        transfer.source.put(12)
        lose_leader(side)
        side.hosted.lifecycle.lose_state()
        await side.node.run_for(10)
        side.hosted.events.install(side.hosted, LEADER)
        await side.node.run_for(1)
        assert 0 < len(transfer.chunks) < 6
        await ask(side)
        await side.node.run_for(3)
        assert transfer.chunks == [0, 1, 2, 3, 4, 5]

    run(story)


def test_a_deposed_leader_cannot_contradict_a_commit_that_a_peer_has_named():
    """Figure 8 of the Raft paper: an entry of epoch 1 commits in epoch 3, and the leader of epoch 2 had another."""

    async def story(transfer):
        side, replica = transfer.target, transfer.target.hosted.replica
        side.hosted.raft.step(Append(LEADER, REPLICA, 1, 0, 0, (Entry(1, 1, b"", FIRST_OF_EPOCH),), 0))
        lose_leader(side)
        await side.node.run_for(10)
        await ask(side, position=1, commit=1, commit_epoch=1, epoch=3)
        assert replica.commit == 1
        side.hosted.raft.step(Append(replica_id(THIRD_NODE), REPLICA, 2, 0, 0, (Entry(2, 1, b"", FIRST_OF_EPOCH),), 0))
        assert not replica.is_contradicted

    run(story)
