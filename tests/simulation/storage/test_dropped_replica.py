"""A dropped replica applies nothing more, whatever was in flight."""

from __future__ import annotations

from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.scenarios.bank import start
from tests.support.simulated.virtual_loop import run_virtual
from trizone.replication.effects import Effects
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.state.commands.transactions import encode_finish


def test_a_late_flush_does_not_apply_a_commit_whose_prepare_was_discarded():
    async def main():
        cluster = SimulatedCluster(1, None, routers=1)
        await start(cluster, SimulatedClient(cluster, "client"))
        for hosted in [hosted for member in cluster.nodes for hosted in member.hosted_all()]:  # leaders and followers
            applied = hosted.partition.applied
            commit = Entry(applied.epoch, applied.position + 2, encode_finish(True, 1, bytes(16), [b"key"]), NORMAL)
            hosted.drop()
            hosted.perform(Effects(apply=(commit,)))
            hosted.applying.flush()
            assert hosted.partition.applied == applied
        await cluster.close()

    run_virtual(main())
