"""A dropped replica applies nothing more, whatever was in flight, and leaves no store open."""

from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.noticed import logged_errors
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.scenarios.bank import start
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.replication.effects import Effects
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.state.commands.transactions import encode_finish


def test_a_late_flush_does_not_apply_a_commit_whose_prepare_was_discarded():
    async def main():
        cluster = SimulatedCluster(1, small_stores=True, routers=1)
        await start(cluster, SimulatedClient(cluster, "client"))
        for hosted in [hosted for member in cluster.nodes for hosted in member.hosted_all()]:  # leaders and followers
            applied = hosted.partition.applied
            commit = Entry(applied.epoch, applied.position + 2, encode_finish(True, 1, bytes(16), [b"key"]), NORMAL)
            hosted.drop()
            hosted.raft.perform(Effects(apply=(commit,)))
            hosted.applying.flush()
            assert hosted.partition.applied == applied
        await cluster.close()

    run_virtual(main())


def test_a_node_that_is_killed_during_a_drop_can_open_the_store_again_in_the_same_process():
    """LMDB refuses to open a store twice, which the node would report as damage."""

    async def story(made):
        await made.start()
        member = made.node("node-a")
        (hosted,) = member.hosted_all()
        hosted.store.persist()
        log_executor = member.executors[0]
        log_executor.stall()
        await made.client.call("DeleteTable", {"TableName": TABLE})
        assert await until(lambda: hosted.dropped, 5.0)
        await member.crash()
        member.start()
        assert await until(lambda: member.node.address and not member.hosted_all(), 5.0)

    with logged_errors() as errors:
        run(1, story)
    assert not [record.getMessage() for record in errors]
