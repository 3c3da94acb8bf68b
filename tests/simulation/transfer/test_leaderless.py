"""A replica without state gets a peer's file although its partition has no leader."""

import pytest

from tests.simulation.harness.replicas import MANY, follower, installed, leader, replica
from tests.simulation.harness.snapshot_cluster import run
from tests.support.waiting import until
from trizone.cluster.wire.replication_pb2 import SnapshotReply
from trizone.storagenode.transfer.sender import Sender


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("restarts", [False, True])
def test_the_longest_log_and_the_only_state_are_on_different_nodes(monkeypatch, restarts):
    """Without a restart, the replica still remembers its dead leader."""
    answer, slow = Sender._answer, []

    async def slowly(source, hosted, request):
        return SnapshotReply(state=SnapshotReply.PACED) if hosted in slow else await answer(source, hosted, request)

    async def story(made):
        await made.start()
        await made.write(MANY)
        await made.rest()
        first, empty = made.node(leader(made)), made.node(follower(made))
        (behind,) = (each for each in made.cluster.nodes if each not in (first, empty))
        slow.extend(replica(made, each.name) for each in (first, behind))
        await empty.crash(power_lost=True)
        empty._forget_stores()
        empty.start()
        assert await until(lambda: any(each.lifecycle.store_state.is_fetching for each in empty.hosted_all()), 10)
        await behind.crash()
        await made.write(5)
        await first.crash()
        assert replica(made, empty.name).replica.lacks_state
        if restarts:
            await empty.crash()
            empty.start()
        behind.start()

        assert await until(lambda: any(each.serving for each in empty.hosted_all()), 20)
        assert installed(made, empty.name) == 1
        first.start()
        await made.settle()
        made.check()
        await made.check_items()

    monkeypatch.setattr(Sender, "_answer", slowly)
    run(6, story, expected_errors=("has lost its state",))
