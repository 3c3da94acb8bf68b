"""A node measures its disk use only on demand, leaves idle stores alone, and copes with replicas that do not work."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.unforeseen.planted import BAD, PADDING, POISON, run_planted
from trizone.cluster.system.files import allocated_sizes
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.seams import Seams
from trizone.storagenode.state.applying import WriteBatchBuilder
from trizone.storagenode.storage.pinned_file import PinnedFile
from trizone.storagenode.upkeep.disk_meter import FRESH_S

pytestmark = pytest.mark.extended


@pytest.fixture(autouse=True)
def samples(monkeypatch):
    """Lets the nodes list their stores, which are their only real files, and counts the samples."""

    def seams(**parts):
        folder = parts["stores"]._directory.rpartition("/")[0]
        return Seams(**parts, list_sizes=lambda _: allocated_sizes(folder))

    monkeypatch.setattr("tests.simulation.harness.cluster.Seams", seams)
    with patch.object(PinnedFile, "range_shares", autospec=True, side_effect=PinnedFile.range_shares) as spy:
        yield spy


async def measured(world, table):
    await asyncio.sleep(3 * FRESH_S)
    meter = world.node("node-a").node.assembly.disk_meter
    await meter.refresh(5)
    return meter.latest.tables[table]


def test_only_changed_stores_are_sampled_and_one_that_cannot_be_keeps_its_shares(samples):
    async def story(world):
        await world.start((TABLE, "idle"))
        await world.write(100, keys=100)
        await world.settle()
        assert samples.call_count == 0
        before = await measured(world, TABLE)
        assert before["items"] > before["overhead"]
        samples.reset_mock()
        await measured(world, TABLE)
        assert samples.call_count == 0
        samples.side_effect = StoreBroken("a page is damaged")
        await world.write(200, keys=200)
        assert (await measured(world, TABLE))["items"] == pytest.approx(2 * before["items"], rel=0.2)
        assert samples.call_count == 1

    run(1, story)


def test_the_entries_behind_a_halt_are_deferred():
    async def story(bed):
        bed.plant(WriteBatchBuilder, "add")
        await bed.put(POISON, padding=PADDING)
        await bed.shows("applying", 3)
        sizes = await measured(bed.world, BAD)
        assert sizes["deferred"] == pytest.approx(len(PADDING["S"]), rel=0.2)
        assert 0 < sizes["items"] < sizes["deferred"] / 10

    run_planted(story)
