"""Of a region and its copy, the other regions accept one. A fork leaves those that were not copied with it."""

import asyncio

import pytest

from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST, run
from tests.simulation.identity.regions import a_copy_of_a_region_reaches_another, keys, put
from tests.support.waiting import until

pytestmark = pytest.mark.extended


@pytest.mark.rotating
def test_a_copy_of_a_region_changes_no_other():
    run(a_copy_of_a_region_reaches_another, EAST, WEST)


async def fork(regions, *names):
    for name in names:
        for member in regions.clusters[name].members:
            await member.crash()
            member.configure(fork="staging", fork_regions=names)
    await regions.start()


async def arrives(regions, key, region):
    async def is_there():
        return key in await keys(regions.clients[region])

    return await until(is_there, 10, 0.5)


@pytest.mark.rotating
def test_regions_that_are_forked_together_leave_only_the_third():
    async def story(regions):
        await regions.start()
        await regions.create(EAST)
        await regions.replicate()
        await fork(regions, EAST, WEST)
        await put(regions.clients[EAST], "inside")
        await put(regions.clients[SOUTH], "outside")
        assert await arrives(regions, "inside", WEST)
        await asyncio.sleep(5)
        assert regions.states(EAST) == regions.states(WEST) == {EAST: "ACTIVE", WEST: "ACTIVE", SOUTH: "REMOVED"}
        assert set(regions.states(SOUTH).values()) == {"ACTIVE"}
        assert [await keys(regions.clients[each]) for each in (EAST, SOUTH)] == [{"inside"}, {"outside"}]

    run(story, EAST, WEST, SOUTH)


@pytest.mark.rotating
def test_a_forks_strong_table_becomes_a_plain_one():
    async def story(regions):
        await regions.start()
        await regions.create(EAST)
        updates = [{"Create": {"RegionName": each}} for each in (WEST, SOUTH)]
        await regions.call(EAST, "UpdateTable", ReplicaUpdates=updates, MultiRegionConsistency="STRONG")
        assert await until(lambda: regions.topology(EAST).table_named(TABLE).journal.state == "ACTIVE")
        await put(regions.clients[EAST], "old")
        await fork(regions, EAST)
        assert await until(lambda: regions.topology(EAST).table_named(TABLE).journal is None)
        await put(regions.clients[EAST], "inside")
        await put(regions.clients[WEST], "outside")
        assert await keys(regions.clients[EAST]) == {"old", "inside"}
        assert await keys(regions.clients[SOUTH]) == {"old", "outside"}

    run(story, EAST, WEST, SOUTH)


def test_replicators_of_two_regions_swap_addresses():
    async def story(regions):
        await regions.start()
        await regions.create(EAST)
        await regions.replicate()
        east, west = (regions.clusters[each].replicators[0] for each in (EAST, WEST))
        await asyncio.gather(east.crash(), west.crash())
        regions.network.names.move({east.name: west.name, west.name: east.name})
        await regions.start()
        await put(regions.clients[EAST], "new")
        await asyncio.sleep(3)
        assert f"its call is for region {WEST}" in east.replicator.peers.errors[WEST]
        regions.network.names.stale.clear()
        assert await arrives(regions, "new", WEST)

    run(story, EAST, WEST)
