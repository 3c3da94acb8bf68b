"""Auto-admin lifts the catalog of an older release to the floor before any other change, and only when that is safe."""

import asyncio
from dataclasses import replace
from unittest.mock import patch

import pytest

from tests.simulation.harness.linked_regions import EAST, WEST, run
from tests.simulation.identity.world import operator_of
from tests.support.unlifted import LEVEL_OF_0_6_0, unlifted
from tests.support.waiting import until
from trizone.autoadmin.level_reports import SETTLE_SECONDS
from trizone.cluster.catalog.upgrade_hold import is_upgrade_held
from trizone.cluster.clients.commands import ChangeUpgrade
from trizone.cluster.features import FLOOR_LEVEL
from trizone.replicator.catalog import RegionCatalog

SAVED_S = 2.5
NODES_LEVEL = "trizone.storagenode.control.admin_session.SUPPORTED_LEVEL"


def levels(regions, region=EAST):
    topology = regions.topology(region)
    return topology.required_level, topology.feature_level


async def stopped_below_the_floor(regions, level=LEVEL_OF_0_6_0, *, holds=False):
    with unlifted(level):
        await regions.start()
        await regions.create(EAST)
        await regions.call(EAST, "PutItem", Item={"id": {"S": "old"}})
        if holds:
            await operator_of(regions.clusters[EAST]).run(ChangeUpgrade("hold"))
        await asyncio.sleep(SAVED_S)
        for cluster in regions.clusters.values():
            await asyncio.gather(*(member.crash() for member in cluster.members))


async def has_the_item(regions):
    return "Item" in await regions.call(EAST, "GetItem", Key={"id": {"S": "old"}}, ConsistentRead=True)


@pytest.mark.parametrize("level", [0, LEVEL_OF_0_6_0])
def test_the_lift_waits_neither_for_a_node_nor_for_a_hold_which_then_keeps_the_floor(level, caplog):
    async def story(regions):
        cluster = regions.clusters[EAST]
        await stopped_below_the_floor(regions, level, holds=True)
        for member in cluster.members:
            if member is not cluster.nodes[0]:
                member.start()
        assert await until(lambda: "the hold cannot keep a lower one" in caplog.text, SETTLE_SECONDS / 2, 0.05)
        await regions.start()
        await asyncio.sleep(2 * SETTLE_SECONDS)
        assert levels(regions) == (FLOOR_LEVEL, FLOOR_LEVEL)
        assert is_upgrade_held(regions.topology(EAST))
        assert await has_the_item(regions)

    run(story, EAST)


@pytest.mark.parametrize("older", [None, LEVEL_OF_0_6_0, FLOOR_LEVEL], ids=["silent", "0.6.0", "0.7.0"])
def test_nothing_changes_until_a_node_of_this_version_reports(older):
    async def story(regions):
        cluster = regions.clusters[EAST]
        await stopped_below_the_floor(regions)
        (admin,) = cluster.auto_admins
        admin.start()
        await asyncio.sleep(SAVED_S)
        before = admin.service.topology.at
        with patch(NODES_LEVEL, older):
            for node in cluster.nodes if older else ():
                node.start()
            await asyncio.sleep(2 * SETTLE_SECONDS)
            assert (admin.service.topology.at, admin.service.topology.required_level) == (before, LEVEL_OF_0_6_0)
            await asyncio.gather(*(node.crash() for node in cluster.nodes))
        await regions.start()
        assert await until(lambda: min(levels(regions)) >= FLOOR_LEVEL, SETTLE_SECONDS, 0.05)

    run(story, EAST)


def test_an_old_catalog_is_adopted_from_the_nodes_and_then_lifted():
    async def story(regions):
        await stopped_below_the_floor(regions, 0)
        regions.clusters[EAST].auto_admins[0].lose_disk()
        await regions.start()
        assert await until(lambda: regions.topology(EAST).tables and min(levels(regions)) >= FLOOR_LEVEL, step=0.05)
        assert await has_the_item(regions)

    run(story, EAST)


def test_no_table_travels_to_or_from_a_region_below_the_floor():
    async def story(regions):
        def as_older(catalog):
            is_west = catalog is getattr(west.replicators[0].replicator, "catalog", None)
            return replace(catalog._topology, required_level=LEVEL_OF_0_6_0) if is_west else catalog._topology

        east, west = (regions.clusters[name] for name in (EAST, WEST))
        await regions.start()
        await regions.create(EAST)
        await regions.replicate()
        await west.replicators[0].crash()
        with patch.object(RegionCatalog, "topology", property(as_older)):
            await regions.start()
            await asyncio.sleep(SAVED_S)
            for region in (EAST, WEST):
                await regions.call(region, "PutItem", Item={"id": {"S": region}})
            await asyncio.sleep(SETTLE_SECONDS)
            assert [(await regions.call(region, "Scan"))["Count"] for region in (EAST, WEST)] == [1, 1]
            assert "below feature level" in east.replicators[0].replicator.peers.errors[WEST]
        await asyncio.sleep(2 * SETTLE_SECONDS)
        assert [(await regions.call(region, "Scan"))["Count"] for region in (EAST, WEST)] == [2, 2]

    run(story, EAST, WEST)
