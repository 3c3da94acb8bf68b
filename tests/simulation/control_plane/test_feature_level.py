"""The feature level rises only when every process and linked region supports it, and never falls."""

import asyncio

import msgspec
import pytest

from tests.simulation.harness.linked_regions import EAST, WEST, LinkedRegions, run
from tests.simulation.identity.world import operator_of
from tests.support.waiting import until
from trizone.autoadmin.level_reports import SETTLE_SECONDS
from trizone.cluster.catalog.upgrade_hold import is_upgrade_held
from trizone.cluster.clients.commands import ChangeUpgrade
from trizone.cluster.features import FLOOR_LEVEL, SUPPORTED_LEVEL

LONG_ENOUGH = SETTLE_SECONDS + 5
OLDEST = (FLOOR_LEVEL, FLOOR_LEVEL)
NEWEST = (SUPPORTED_LEVEL, SUPPORTED_LEVEL)
REPORTERS = {
    "storage node": "trizone.storagenode.control.admin_session.SUPPORTED_LEVEL",
    "router": "trizone.cluster.clients.catalog.SUPPORTED_LEVEL",
    "auto-admin": "trizone.autoadmin.consensus.gathering.SUPPORTED_LEVEL",
}


def levels(regions: LinkedRegions, region: str = EAST) -> tuple[int, int]:
    topology = regions.topology(region)
    return topology.required_level, topology.feature_level


async def limit(regions: LinkedRegions, level: int, *names: str, lose_disks: bool = False) -> None:
    """Start the auto-admins of these regions with another `feature_level_max`."""
    for name in names:
        for member in regions.clusters[name].auto_admins:
            await member.crash(power_lost=False)
            member._settings = msgspec.structs.replace(member._settings, feature_level_max=level)
            if lose_disks:
                member.lose_disk()
    await regions.start()


def test_a_new_cluster_starts_at_the_newest_level_and_never_loses_it() -> None:
    async def story(regions: LinkedRegions) -> None:
        await regions.start()
        router = regions.clusters[EAST].routers[0].router
        assert router is not None
        assert router.catalog.topology.feature_level == SUPPORTED_LEVEL
        await regions.create(EAST)
        for lose_disks in (False, True):
            await limit(regions, FLOOR_LEVEL, EAST, lose_disks=lose_disks)
            assert levels(regions) == NEWEST

    run(story, EAST, auto_admins=3)


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("kind", REPORTERS)
def test_an_older_process_holds_the_level_and_is_refused_once_it_has_risen(
    kind: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def story(regions: LinkedRegions) -> None:
        cluster = regions.clusters[EAST]

        async def restart_at(level: int) -> None:
            monkeypatch.setattr(REPORTERS[kind], level)
            for member in (*cluster.nodes, *cluster.routers):
                await member.crash()
            cluster.start()

        monkeypatch.setattr(REPORTERS[kind], FLOOR_LEVEL + 1)
        await limit(regions, FLOOR_LEVEL, EAST)
        assert levels(regions) == OLDEST
        await limit(regions, -1, EAST)
        await asyncio.sleep(LONG_ENOUGH)
        assert levels(regions) == (FLOOR_LEVEL + 1, FLOOR_LEVEL + 1)
        await restart_at(SUPPORTED_LEVEL)
        assert await until(lambda: levels(regions) == NEWEST, step=0.05)
        assert await until(
            lambda: all(each.node and each.node.topology.feature_level == SUPPORTED_LEVEL for each in cluster.nodes),
            step=0.05,
        )
        assert "requires feature level" not in caplog.text
        await restart_at(FLOOR_LEVEL)
        assert await until(lambda: f"requires feature level {SUPPORTED_LEVEL}, and {kind}" in caplog.text, step=0.05)

    run(story, EAST, auto_admins=3 if kind == "auto-admin" else 1)


def test_a_node_that_is_down_holds_the_level() -> None:
    async def story(regions: LinkedRegions) -> None:
        await limit(regions, FLOOR_LEVEL, EAST)
        await limit(regions, -1, EAST)
        await regions.clusters[EAST].nodes[0].crash()
        await asyncio.sleep(LONG_ENOUGH)
        assert levels(regions) == OLDEST
        await regions.start()
        assert await until(lambda: levels(regions) == NEWEST, step=0.05)

    run(story, EAST)


@pytest.mark.rotating
def test_a_linked_region_holds_the_level_even_while_the_replicator_is_down() -> None:
    async def story(regions: LinkedRegions) -> None:
        await limit(regions, FLOOR_LEVEL, EAST, WEST)
        await regions.create(EAST)
        await regions.replicate()
        await limit(regions, -1, EAST)
        assert await until(lambda: levels(regions) == (SUPPORTED_LEVEL, FLOOR_LEVEL), step=0.05)
        await regions.clusters[EAST].replicators[0].crash()
        await asyncio.sleep(LONG_ENOUGH)
        assert levels(regions) == (SUPPORTED_LEVEL, FLOOR_LEVEL)
        await limit(regions, -1, WEST)
        assert await until(lambda: levels(regions) == levels(regions, WEST) == NEWEST, step=0.05)

    run(story, EAST, WEST)


@pytest.mark.rotating
def test_a_hold_survives_a_failover_and_delays_a_linked_regions_features() -> None:
    async def story(regions: LinkedRegions) -> None:
        east = regions.clusters[EAST]
        await limit(regions, FLOOR_LEVEL, EAST, WEST)
        await regions.create(EAST)
        await regions.replicate()
        await operator_of(east).run(ChangeUpgrade("hold"))
        await limit(regions, -1, EAST, WEST)
        await east.auto_admin.crash()
        assert await until(lambda: levels(regions, WEST) == (SUPPORTED_LEVEL, FLOOR_LEVEL), step=0.05)
        await regions.start()
        await asyncio.sleep(LONG_ENOUGH)
        assert levels(regions) == OLDEST
        await operator_of(east).run(ChangeUpgrade("finish"))
        assert await until(lambda: levels(regions) == levels(regions, WEST) == NEWEST, step=0.05)

    run(story, EAST, WEST, auto_admins=3)


@pytest.mark.extended
def test_a_hold_survives_the_loss_of_auto_admins_disks(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def story(regions: LinkedRegions) -> None:
        east = regions.clusters[EAST]
        for older in ("storage node", "router"):
            monkeypatch.setattr(REPORTERS[older], FLOOR_LEVEL)
        await limit(regions, FLOOR_LEVEL, EAST)
        await regions.create(EAST)
        await operator_of(east).run(ChangeUpgrade("hold"))
        await asyncio.sleep(1)  # the nodes save their copies
        router = east.routers[0].router
        await limit(regions, -1, EAST, lose_disks=True)
        await asyncio.sleep(LONG_ENOUGH)
        assert is_upgrade_held(regions.topology(EAST))
        assert levels(regions) == OLDEST
        assert router is east.routers[0].router
        assert router.catalog.topology.required_level == FLOOR_LEVEL
        assert "requires feature level" not in caplog.text

    run(story, EAST, auto_admins=3)
