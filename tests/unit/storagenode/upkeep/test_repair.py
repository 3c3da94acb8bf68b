"""Repairs of replicas that go meanwhile."""

import errno

import pytest

from tests.support.builders.node import LoneNode, SilentTransport, receive
from tests.support.samples.partition import item, leader_with_an_item
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.cluster.wire import replication_pb2
from trizone.storagenode.core.log_errors import LogUnreadable
from trizone.storagenode.replicas.health import WHOLE, Damage
from trizone.storagenode.storage.lmdb_generation import LmdbGeneration
from trizone.storagenode.storage.lmdb_store import memory_store
from trizone.storagenode.upkeep.repair import RETRY_INTERVAL_S, UNREADABLE_TIMEOUT_S

Reply = replication_pb2.SnapshotReply


class PeersWithoutSnapshots(SilentTransport):
    """Records which nodes are asked for a snapshot. `on_request` runs before each answer, and may return its state."""

    def __init__(self):
        super().__init__()
        self.asked = []
        self.on_request = lambda: None

    async def call(self, _address, _method, message, _timeout, _to):
        self.asked.append(replication_pb2.SnapshotRequest.FromString(message).to_node)
        return Reply(state=self.on_request() or Reply.NONE).SerializeToString()


@pytest.fixture
def peers():
    return PeersWithoutSnapshots()


def node_with_follower(peers):
    """Return a node and its replica, which has applied a schema and one item."""
    node = LoneNode(transport=peers)
    hosted = node.follower()
    receive(hosted, *[entry.payload for entry in leader_with_an_item().log[1:]])
    node.write_log()
    return node, hosted


@pytest.mark.parametrize("at", range(1, 4))
@in_virtual_time
async def test_a_replica_may_be_dropped_in_every_step_of_its_repair(at, peers):
    """The steps are the request to each peer, and the pause before the next round."""
    node, hosted = node_with_follower(peers)

    def drop_in_turn():
        if len(peers.asked) != at:
            return Reply.NONE
        node.drop(hosted)
        return Reply.PREPARING

    peers.on_request = drop_in_turn
    node.upkeep.repairs.damaged(hosted, Damage.DIVERGED, "rows are lost")
    await node.run_for(RETRY_INTERVAL_S / 2)
    if at == 3:
        node.drop(hosted)
    await node.run_for(10 * RETRY_INTERVAL_S)
    assert peers.asked == [2, 3][:at]


@in_virtual_time
async def test_a_replica_may_be_dropped_while_its_repair_waits_for_its_turn(peers):
    node, hosted = node_with_follower(peers)
    node.tasks.essential(node.flusher.run())
    async with node.parts.replacer.lock:
        node.upkeep.repairs.damaged(hosted, Damage.STORE, "rows are lost")
        await node.run_for(RETRY_INTERVAL_S)
        node.drop(hosted)
    await node.run_for(10 * RETRY_INTERVAL_S)
    assert peers.asked == []


@in_virtual_time
async def test_a_state_that_the_log_does_not_go_on_from_any_more_is_not_used(peers, monkeypatch):
    """The log was trimmed while the state was made, and the node would have ended."""
    node, hosted = node_with_follower(peers)
    discarded = []
    monkeypatch.setattr(LmdbGeneration, "open_empty", lambda _: hosted.replica.snapshots.trimmed(3) or memory_store())
    monkeypatch.setattr(LmdbGeneration, "discard", lambda _: discarded.append(list(peers.asked)))
    node.upkeep.repairs.damaged(hosted, Damage.STORE, "rows are lost")
    await node.run_for(RETRY_INTERVAL_S / 2)
    assert discarded == [[]], "it is discarded before the peers are asked"
    assert peers.asked == [2, 3]
    assert hosted.store.applied().items == 1


@pytest.mark.parametrize(("failing_s", "asked"), [(UNREADABLE_TIMEOUT_S - 1, []), (UNREADABLE_TIMEOUT_S + 2, [2, 3])])
@in_virtual_time
async def test_a_replica_goes_on_once_the_disk_reads_its_log_again(failing_s, asked, peers):
    """Nobody else may have applied as much, or have a state at all."""
    node, hosted = node_with_follower(peers)
    hosted.applying.paused = True
    receive(hosted, leader_with_an_item().put(item("b", 1)).payload)
    node.write_log()

    def fail(*_):
        raise OSError(errno.EIO, "the disk fails")

    node.disk.fault = fail
    node.tasks.essential(node.assembly.replication.applier.run())
    node.upkeep.repairs.log_damaged(hosted, LogUnreadable(1, 0, "the disk fails"))
    await node.run_for(failing_s)
    assert hosted.replica.lacks_state
    node.disk.fault = None
    await node.run_for(2)
    assert hosted.health == WHOLE
    assert hosted.store.applied().items == 2
    assert peers.asked == asked, "the others are asked when it takes long"


@in_virtual_time
async def test_a_damaged_store_needs_no_state_beyond_entries_that_can_be_read_again(peers):
    """The only running peer may lack them, and could not get them from a replica that cannot lead."""
    node, hosted = node_with_follower(peers)
    hosted.applying.paused = True
    receive(hosted, leader_with_an_item().put(item("b", 1)).payload)
    node.write_log()
    wanted = []
    peers.on_request = lambda: wanted.append(hosted.replica.wanted_snapshot)

    def fail(*_):
        raise OSError(errno.EIO, "the disk fails")

    node.disk.fault = fail
    node.upkeep.repairs.log_damaged(hosted, LogUnreadable(1, 0, "the disk fails"))
    node.upkeep.repairs.damaged(hosted, Damage.DIVERGED, "rows are lost")
    await node.run_for(RETRY_INTERVAL_S / 2)
    assert wanted[-1] == hosted.replica.commit
    node.disk.fault = None
    await node.run_for(2 * RETRY_INTERVAL_S)
    assert wanted[-1] <= hosted.replica.first_position


@in_virtual_time
async def test_the_start_and_the_end_of_a_fetch_are_reported(peers):
    node, hosted = node_with_follower(peers)
    node.upkeep.repairs.damaged(hosted, Damage.DIVERGED, "rows are lost")
    before = hosted.steps
    events = []
    peers.on_request = lambda: events.append(hosted.steps - before)
    await node.run_for(RETRY_INTERVAL_S / 2)
    assert events == [1, 3], "the first fetch starts; then it ends, and the second starts"
