"""What a survivor can have missed, and what must agree with it after either command."""

from functools import partial

import pytest

from tests.simulation.disasters.site import TABLE, tell
from tests.support.waiting import until
from trizone.cluster.catalog.recoveries import Fate

pytestmark = pytest.mark.extended

INDEX = f"{TABLE}/by-group"


async def misses_writes(site):
    await site.put(range(10, 40))
    return {(TABLE, Fate.SURVIVOR), (INDEX, Fate.REBUILT)}


async def misses_two_splits(site):
    await site.split(site.partitions()[0])
    await site.split(site.partitions()[0])
    await site.split(site.partitions(index=True)[0])
    await site.put(range(10, 40))
    return {(TABLE, Fate.SURVIVOR), (TABLE, Fate.ANCESTOR), (INDEX, Fate.REBUILT)}


async def misses_a_table(site):
    await site.create("new")
    await site.put(range(20), "new")
    await site.split(site.partitions("new")[0])
    return {("new", Fate.EMPTY), ("new", Fate.DROPPED)}


async def lag(site, *names):
    """Stop these nodes once they have 20 items, and return those."""
    written = await site.put(range(20))
    nodes = [node for node in site.nodes(*names) if node.hosted_of(TABLE)]
    assert await until(lambda: all(node.hosted_of(TABLE)[0].partition.applied.items == 20 for node in nodes))
    site.note_items(nodes)
    await site.stop(*names)
    return sorted(written)


async def a_survivor_lags(misses, offline, site):
    old = await lag(site, "a")
    fates = await misses(site)
    await site.consume()
    await site.lose("b", "c")
    await site.recover(offline=offline)
    assert await site.scan() == old
    assert fates <= site.fates()
    await site.check()
    await site.return_lost()
    await site.becomes_whole()


@pytest.mark.parametrize("offline", [False, True], ids=["cluster", "node"])
@pytest.mark.parametrize("misses", [misses_writes, misses_two_splits, misses_a_table])
def test_all_that_follows_a_table_agrees_with_a_survivor_that(misses, offline):
    tell(partial(a_survivor_lags, misses, offline))
