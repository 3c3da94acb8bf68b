"""All replicas of a large store keep the log that an absent one lacks, up to half of the log's bound."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.replicas import follower, installed, leader, replace_disk, replica
from tests.simulation.harness.shape import REPLACE_SECONDS
from tests.simulation.harness.snapshot_cluster import ROOMY, SMALL, SMALL_STORES, TABLE, run
from tests.support.waiting import until
from trizone.replication.leadership import Leadership
from trizone.replication.sending import Sending

pytestmark = pytest.mark.extended

LARGE = {"large_store_bytes": 1, "scrub_interval": 1e6}
TRIMMED_BYTES = 3 * SMALL["log_segment_bytes"]


def log_bytes(world, name):
    return world.node(name).node.trimming.trimmer._log.size


async def logs_shrink(world):
    names = [member.name for member in world.cluster.nodes if member.up]
    is_trimmed = await until(lambda: max(log_bytes(world, name) for name in names) <= TRIMMED_BYTES, 60, step=0.5)
    assert is_trimmed, [log_bytes(world, name) for name in names]


async def one_goes_away(world):
    """Return the names of the absent node and of the other follower."""
    await world.start()
    await world.write(40)
    await world.settle()
    away, other = (each.name for each in world.cluster.nodes if each.hosted_of(TABLE) and each.name != leader(world))
    await world.node(away).crash()
    return away, other


async def hand_over(world, name):
    assert await until(lambda: any(each.serving for node in world.cluster.nodes for each in node.hosted_of(TABLE)), 20)
    if (old := leader(world)) != name:
        hosted, now = replica(world, old), world.node(old).clock.boottime()
        hosted.raft.perform(hosted.replica.elections.hand_over(replica(world, name).replica.replica, now))
    assert await until(lambda: replica(world, name).serving, 20)


async def returns(world, name):
    """Start the node, and return whether it needed a rebuild."""
    world.node(name).start()
    await world.settle(60)
    world.check()
    await world.check_items()
    return bool(installed(world, name))


@pytest.mark.parametrize("last_leader", ["other", pytest.param("first", marks=pytest.mark.rotating)])
def test_a_node_that_is_away_during_hand_overs_and_restarts_catches_up_from_the_log(last_leader):
    async def story(world):
        away, other = await one_goes_away(world)
        first = leader(world)
        for name in (other, first):
            await world.write(80)
            await asyncio.sleep(20)
            await hand_over(world, name)
        for name in (other, first):
            await world.write(80)
            await world.node(name).crash(power_lost=True)
            world.node(name).start()
            await asyncio.sleep(40)
        await hand_over(world, first if last_leader == "first" else other)
        assert not await returns(world, away)
        await logs_shrink(world)

    run(1, story, **LARGE, **ROOMY)


@pytest.mark.parametrize("writes", [0, pytest.param(100, marks=pytest.mark.rotating)])
def test_a_log_that_was_trimmed_to_its_end_can_be_continued_from_there_after_restarts(writes):
    """The entry with which the absent replica's log ends is gone, but an Append must name its epoch."""

    async def story(world):
        await world.start()
        await world.write(40)
        await world.settle()
        away, end = leader(world), replica(world, leader(world)).replica.last_position
        others = [member for member in world.cluster.nodes if member.name != away]
        await asyncio.sleep(10)
        for member in others:  # a start begins a new segment
            await member.crash()
            member.start()
            await asyncio.sleep(10)
        assert [replica(world, member.name).replica.first_position for member in others] == [end + 1] * 2
        await world.node(away).crash()
        await asyncio.sleep(10)
        await world.write(writes)
        for member in others:
            await asyncio.sleep(2)
            await member.crash()
            member.start()
            await asyncio.sleep(10)
        assert not await returns(world, away)

    run(1, story, **LARGE, **ROOMY)


def test_a_restarted_follower_keeps_its_log_while_it_has_no_leader():
    async def story(world):
        away, other = await one_goes_away(world)
        first = leader(world)
        await world.write(200)
        await world.node(first).crash()
        await world.node(other).crash()
        world.node(other).start()
        await asyncio.sleep(30)
        world.node(away).start()
        assert await until(lambda: replica(world, other).serving, 30)
        assert not await returns(world, first)
        assert not installed(world, away)

    run(1, story, **LARGE)


@pytest.mark.rotating
def test_beyond_half_the_bound_a_silent_node_is_given_up_and_rebuilt():
    async def story(world):
        away, other = await one_goes_away(world)
        for _ in range(8):
            await world.write(80)
            await world.rest()
        assert log_bytes(world, other) <= SMALL["log_bytes_max"] // 2 + SMALL["log_segment_bytes"]
        await hand_over(world, other)
        assert await returns(world, away)
        await logs_shrink(world)

    run(1, story, **LARGE)


@pytest.mark.rotating
@pytest.mark.parametrize("is_lost", [False, True])
def test_with_a_log_replica_the_log_is_kept_until_the_node_returns_or_is_replaced(is_lost):
    async def story(world):
        away, other = await one_goes_away(world)
        assert await until(lambda: replica(world, other).replica.membership.has_log_only, 30)
        await world.write(200)
        await asyncio.sleep(20)
        await hand_over(world, other)
        assert log_bytes(world, other) > 2 * TRIMMED_BYTES
        if not is_lost:
            world.node(away).start()
        assert await until(
            lambda: not replica(world, other).replica.membership.has_log_only, 2 * REPLACE_SECONDS, step=1
        )
        await logs_shrink(world)
        assert is_lost or not installed(world, away)
        await world.check_items()

    run(1, story, zones=(3, 3, 1), **LARGE, **ROOMY)


@pytest.mark.rotating
def test_logs_shrink_once_a_lost_disk_is_replaced():
    async def story(world):
        away, other = await one_goes_away(world)
        await world.write(200)
        await world.rest()
        assert log_bytes(world, other) > 2 * TRIMMED_BYTES
        world.node(away).start()
        await replace_disk(world, away)
        await logs_shrink(world)

    run(1, story, **LARGE)


@pytest.mark.rotating
@pytest.mark.parametrize("reason", ["older leader", "small store"])
def test_a_follower_that_is_told_nothing_trims_also_after_a_restart(reason):
    async def story(world):
        _, other = await one_goes_away(world)
        await world.write(200)
        await world.node(other).crash()
        world.node(other).start()
        await asyncio.sleep(10)
        await hand_over(world, next(each.name for each in world.cluster.nodes if each.up and each.name != other))
        assert await until(lambda: log_bytes(world, other) <= TRIMMED_BYTES, 60, step=0.5)

    if reason == "small store":
        run(1, story, **SMALL_STORES)
    else:
        with patch.object(Sending, "begin_telling_lacked", lambda _: None):
            run(1, story, **LARGE)


def test_an_idle_partition_is_trimmed_everywhere_and_then_sends_nothing():
    async def story(world):
        await world.start()
        await world.write(200)
        await logs_shrink(world)
        await asyncio.sleep(10)
        with patch.object(Leadership, "_append", autospec=True, side_effect=Leadership._append) as sent:
            await asyncio.sleep(30)
        assert not sent.called
        assert (
            replica(world, follower(world)).replica.lacked.by_any > replica(world, leader(world)).replica.last_position
        )

    run(1, story, **LARGE)
