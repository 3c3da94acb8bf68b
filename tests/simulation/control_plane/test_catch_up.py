"""A restarted process reports that it is in sync only when the next one may be stopped."""

import asyncio

import pytest

from tests.simulation.control_plane.members import AutoAdmins
from tests.simulation.harness.snapshot_cluster import run
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.storagenode.catch_up import waiting_for

pytestmark = pytest.mark.extended


def synced(member):
    return member.node is not None and bool(member.node.address) and not waiting_for(member.node)


def commits(member):
    return {hosted.partition_id: hosted.replica.commit for hosted in member.node.replicas}


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("source", ["log", "snapshot", "empty disk"])
def test_a_node_is_in_sync_only_with_the_writes_that_it_missed(source):
    async def story(world):
        await world.start()
        restarted, other, _ = world.cluster.nodes
        await restarted.crash()
        await world.write(1200 if source == "snapshot" else 20)
        if source == "snapshot":
            await world.rest()
        elif source == "empty disk":
            restarted.lose_disk()
        missed = commits(other)
        restarted.start()
        assert await until(lambda: synced(restarted), 60, step=0.0005)
        assert all(commits(restarted)[partition] >= position for partition, position in missed.items())
        assert source != "snapshot" or restarted.node.transfers.installer.installed
        assert not any(hosted.replica.membership.joint for hosted in restarted.node.replicas)
        await other.crash()
        assert await world.put(1)
        await world.check_items()

    run(1, story)


@pytest.mark.rotating
def test_idle_partitions_are_in_sync_after_all_nodes_restart_and_one_is_rebuilt():
    async def story(world):
        await world.start()
        await world.write(120, keys=1, at_once=1)
        await world.rest()
        nodes = world.cluster.nodes
        for turn, emptied in enumerate(nodes):
            for member in nodes:
                await member.crash()
            emptied._forget_stores()
            await asyncio.sleep(0.013 * turn)  # shifts the installations against the heartbeats
            for member in nodes:
                member.start()
            assert await until(lambda: all(map(synced, nodes)), 40)
            await world.settle()

    run(3, story, partitions=4)


def test_a_cold_start_needs_a_majority_and_no_auto_admin():
    async def story(world):
        await world.start()
        cluster = world.cluster
        first, second, _ = cluster.nodes
        for member in (cluster.auto_admin, *cluster.nodes):
            await member.crash()
        first.start()
        assert not await until(lambda: synced(first), 5)
        second.start()
        assert await until(lambda: synced(first) and synced(second), 10)
        await second.crash()
        assert await until(lambda: not synced(first), 5)

    run(1, story)


def test_nodes_stay_in_sync_under_load():
    async def story(world):
        await world.start()
        assert await until(lambda: all(map(synced, world.cluster.nodes)), 10)
        writing = asyncio.ensure_future(world.write(100))
        while not writing.done():
            assert all(map(synced, world.cluster.nodes))
            await asyncio.sleep(0.002)

    run(1, story)


def test_an_auto_admin_without_a_leader_is_not_in_sync():
    async def story():
        members = world.cluster.auto_admins
        await world.start()
        assert await until(lambda: not any(member.service.waiting_for() for member in members), 60)
        survivor = next(member for member in members if member is not world.leader())
        for member in members:
            if member is not survivor:
                await member.crash()
        assert await until(lambda: bool(survivor.service.waiting_for()), 5)
        await world.cluster.close()

    world = AutoAdmins(1)
    run_virtual(story())
