"""Until when a replica is known to have had everything that was committed."""

from tests.support.builders.node import LoneNode, receive
from tests.support.simulated.machine import SimulatedClock
from tests.support.simulated.virtual_loop import run_virtual
from trizone.replication.messages import FIRST_OF_EPOCH, Append, Entry


def age_s(node, hosted):
    now = node.clock.boottime()
    return now - hosted.freshness.level_at(hosted.replica, now)


def test_a_leader_ages_from_its_last_confirmation_once_its_lease_is_over():
    async def story():
        clock = SimulatedClock()
        node = LoneNode(clock=clock)
        hosted = node.leader()
        clock.suspend(1.5)
        assert age_s(node, hosted) == 1.5
        node.answer_beats()
        assert age_s(node, hosted) == 0
        await node.tasks.stop()

    run_virtual(story())


def test_a_follower_is_level_only_once_it_has_applied_what_its_leader_has_committed():
    async def story():
        node = LoneNode()
        hosted = node.follower()
        replica = hosted.replica
        last, epoch = replica.last_position, replica.epoch
        entry = Entry(epoch, last + 1, b"", FIRST_OF_EPOCH)
        hosted.raft.step(
            Append(replica.leader, replica.replica, epoch, last, replica.log.last_epoch, (entry,), last + 1)
        )
        assert age_s(node, hosted) == float("inf")
        receive(hosted)
        assert age_s(node, hosted) == 0
        await node.tasks.stop()

    run_virtual(story())
