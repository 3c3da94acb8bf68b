"""Replicas of a global table come and go while leaders change, regions are cut off and tables are deleted."""

import pytest

from tests.simulation.harness.linked_regions import EAST, SOUTH, TIMEOUT_S, WEST, LinkedRegions, run
from tests.simulation.harness.region_cluster import RegionCluster
from tests.support.waiting import until
from trizone.replicator.membership import REMOVAL_TIMEOUT_S
from trizone.replicator.tombstones import REDELIVERY_DELAY_S

pytestmark = pytest.mark.extended


@pytest.mark.rotating
def test_replicas_come_and_go_whichever_auto_admin_leads() -> None:
    async def story(regions: LinkedRegions) -> None:
        await regions.start()
        await regions.create(EAST)
        item = {"id": {"S": "a"}}
        await regions.call(EAST, "PutItem", Item=item)
        for _ in range(2):  # two different leaders, so at least one is not the first member
            for cluster in regions.clusters.values():
                await cluster.auto_admin.crash()
            assert await until(lambda: all(map(has_leader, regions.clusters.values())), step=0.05)
            await regions.start()
            await regions.replicate()
            assert (await regions.call(WEST, "Scan", ConsistentRead=True))["Items"] == [item]
            await regions.update_replica(EAST, "Delete", WEST)
            assert await until(lambda: regions.states(WEST) is None, step=0.05)

    run(story, EAST, WEST, auto_admins=3)


def has_leader(cluster: RegionCluster) -> bool:
    member = cluster.auto_admin
    return member.up and member.service is not None and member.service.serving


async def replicated(regions: LinkedRegions) -> None:
    await regions.start()
    await regions.create(EAST)
    await regions.replicate()


async def disconnect(regions: LinkedRegions, region: str) -> None:
    await regions.clusters[region].replicators[0].crash()


async def delete(regions: LinkedRegions, region: str) -> None:
    await regions.call(region, "DeleteTable")
    assert await until(lambda: regions.states(region) is None, step=0.05)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("others", [(WEST,), (WEST, SOUTH)])
def test_delete_table_right_after_a_removal_deletes_the_replicas(others: tuple[str, ...]) -> None:
    async def story(regions: LinkedRegions) -> None:
        await replicated(regions)
        await disconnect(regions, EAST)  # so that no round falls between the requests
        for other in others:
            await regions.update_replica(EAST, "Delete", other)
        await regions.call(EAST, "DeleteTable")
        await regions.start()
        assert await until(lambda: all(regions.states(region) is None for region in regions.clusters), step=0.05)

    run(story, EAST, *others)


@pytest.mark.rotating
def test_a_region_that_was_away_learns_of_its_removal_after_the_table_is_gone() -> None:
    async def story(regions: LinkedRegions) -> None:
        await replicated(regions)
        await disconnect(regions, WEST)
        await regions.update_replica(EAST, "Delete", WEST)
        assert await until(
            lambda: regions.states(EAST) == {EAST: "ACTIVE", WEST: "REMOVED"}, 2 * REMOVAL_TIMEOUT_S, step=0.05
        )
        await delete(regions, EAST)
        for member in regions.clusters[EAST].members:
            await member.crash(power_lost=True)
        await regions.start()
        assert await until(lambda: regions.states(WEST) is None, step=0.05)

    run(story, EAST, WEST)


def test_a_replica_that_is_deleted_while_disconnected_leaves_the_others_their_table() -> None:
    async def story(regions: LinkedRegions) -> None:
        await replicated(regions)
        await disconnect(regions, EAST)
        await delete(regions, WEST)
        await regions.start()
        assert await until(lambda: regions.states(EAST) == {EAST: "ACTIVE", WEST: "REMOVED"}, step=0.05)

    run(story, EAST, WEST)


@pytest.mark.rotating
def test_a_new_table_of_the_same_name_replaces_the_old_replica_and_outlives_the_tombstones() -> None:
    async def story(regions: LinkedRegions) -> None:
        await replicated(regions)
        await regions.call(WEST, "PutItem", Item={"id": {"S": "old"}})
        await disconnect(regions, WEST)
        await regions.update_replica(EAST, "Delete", WEST)
        await delete(regions, EAST)
        await regions.create(EAST)
        await regions.call(EAST, "PutItem", Item={"id": {"S": "new"}})
        await regions.start()
        await regions.replicate()
        await tombstones_dropped(regions)
        assert regions.states(EAST) == regions.states(WEST) == {EAST: "ACTIVE", WEST: "ACTIVE"}
        assert (await regions.call(WEST, "Scan", ConsistentRead=True))["Items"] == [{"id": {"S": "new"}}]

    run(story, EAST, WEST)


async def tombstones_dropped(regions: LinkedRegions) -> None:
    assert await until(
        lambda: not any(regions.topology(region).tombstones for region in regions.clusters),
        REDELIVERY_DELAY_S + TIMEOUT_S,
        step=0.05,
    )
