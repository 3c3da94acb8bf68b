"""The comparison of regions tells writes in flight from lost ones."""

import asyncio

import pytest

from tests.simulation.harness.cluster import SKEW_MAX
from tests.simulation.harness.linked_regions import EAST, TABLE, WEST, run
from tests.simulation.harness.noticed import logged_errors
from trizone.replicator.link import Link

pytestmark = pytest.mark.extended


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("fate", ["late", "lost"])
def test_only_a_lost_write_is_an_error(fate, monkeypatch):
    async def send(*_):
        await asyncio.sleep(120 if fate == "late" else 0)

    async def story(regions):
        await regions.start()
        await regions.create(EAST)
        await regions.replicate()
        monkeypatch.setattr(Link, "_send", send)
        await regions.call(EAST, "PutItem", Item={"id": {"S": "one"}})
        await asyncio.sleep(2 * SKEW_MAX + 2)
        (member,) = regions.clusters[WEST].replicators
        table = regions.topology(WEST).table_named(TABLE)
        assert (await member.process.start(member.replicator._compare(table, EAST))).mended_here == 1

    with logged_errors() as errors:
        run(story, EAST, WEST)
    assert ["differed from region" in error.msg for error in errors] == ([True] if fate == "lost" else [])
