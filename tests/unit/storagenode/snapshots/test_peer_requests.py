"""What a replica concludes from a peer's request for a snapshot."""

import pytest

from tests.support.builders.node import PARTITION, replica_id
from tests.support.fakes.router import CLUSTER
from tests.unit.storagenode.snapshots.test_snapshot_transfer import LEADER, REPLICA, Request, run
from trizone.replication.messages import FIRST_OF_EPOCH, Append, Entry
from trizone.storagenode.replicas.health import Damage, Found
from trizone.storagenode.storage.snapshot_manifest import encode_manifest

THIRD_NODE = 3


async def ask(side, **fields):
    to_node = side.node.identity.node
    request = Request(cluster_id=CLUSTER, from_node=THIRD_NODE, to_node=to_node, partition=PARTITION, **fields)
    await side.source.serve(request.SerializeToString())


def lose_leader(side):
    side.hosted.perform(side.hosted.replica.elections.leader_gone(1, side.node.clock.boottime()))


@pytest.mark.parametrize("store", ["intact", "lost", "damaged"])
def test_a_rejected_snapshot_goes_only_if_the_store_can_supply_another(store):
    async def story(transfer):
        side = transfer.source
        snapshot = side.put(12, b"no rows")
        if store == "lost":
            side.hosted.lose_state()
        elif store == "damaged":
            side.hosted.change_health(Found(Damage.STORE, "a bit flipped"))
        await ask(side, manifest=encode_manifest(snapshot.manifest), damaged=True)
        await side.node.run_for(1)
        assert side.folder.all(PARTITION, LEADER) == ([] if store == "intact" else [snapshot])

    run(story)


def test_another_peers_request_does_not_interrupt_a_download():
    async def story(transfer):
        side = transfer.target
        transfer.source.put(12)
        lose_leader(side)
        side.hosted.lose_state()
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
        side.hosted.step(Append(LEADER, REPLICA, 1, 0, 0, (Entry(1, 1, b"", FIRST_OF_EPOCH),), 0))
        lose_leader(side)
        await side.node.run_for(10)
        await ask(side, position=1, commit=1, commit_epoch=1, epoch=3)
        assert replica.commit == 1
        side.hosted.step(Append(replica_id(THIRD_NODE), REPLICA, 2, 0, 0, (Entry(2, 1, b"", FIRST_OF_EPOCH),), 0))
        assert not replica.is_contradicted

    run(story)
