"""A region's backfill and a strong table's refill copy every item, also if a store hides one while they run."""

import asyncio
from itertools import count
from unittest.mock import patch

import pytest

from tests.simulation.harness.linked_regions import EAST, TABLE, WEST, run
from tests.simulation.harness.old_sources import hide_from_old_reads, old_sources
from tests.simulation.harness.stores import drop_from_leaf
from tests.simulation.regions.strong_restores import begin, recovers, restore, says, split, trimmed, trouble, write
from tests.simulation.regions.strong_steps import REGIONS, ids, lose
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.dynamo.keys import row_key
from trizone.dynamo.table import KeySchema
from trizone.replicator.strong import refill
from trizone.storagenode.storage import layout


def key_of(name):
    return row_key(KeySchema(("id",)), {"id": "S"}, {"id": {"S": name}})


NAMES = sorted("abcdefgh", key=key_of)
"""Names of items, in the order in which a copy reads them."""


def leader_in(regions, region):
    """Return the node that leads the table's only partition, and its replica."""
    replicas = [(node, hosted) for node in regions.clusters[region].nodes for hosted in node.hosted_of(TABLE)]
    (leader,) = [(node, hosted) for node, hosted in replicas if hosted.serving]
    return leader


def hide_an_item(regions, region, name, hide=drop_from_leaf):
    """Take an item from the leader's store, by default through damage to its page."""
    _, hosted = leader_in(regions, region)
    hide(hosted.store, layout.ITEM + key_of(name))


async def nothing_else_happens(_regions, _region):
    pass


async def the_leader_moves(regions, region):
    node, hosted = leader_in(regions, region)
    (successor,) = next(each for each in regions.clusters[region].nodes if each is not node).hosted_of(TABLE)
    node.process.call(node.node.parts.hand_overs.to, hosted, successor.replica.replica)
    assert await until(lambda: successor.serving, 5)


async def the_partition_splits(regions, region):
    await the_leader_moves(regions, region)
    await split(regions, region, 0x80)


async def the_region_is_lost(regions, region):
    await lose(regions, region)


def refill_item_by_item(after_page):
    """Refill WEST, await `after_page(regions, its number, the donor)` after each page, and expect an exact copy.

    WEST lacks the third of `NAMES`, and must delete the fourth.
    """

    async def story(regions):
        async def merge_and_pause(own, *arguments):
            await merge(own, *arguments)
            await after_page(regions, next(numbers), own._donors[0])

        copies = await begin(regions, [name for name in NAMES if name != NAMES[2]])
        await write(regions, NAMES[2])
        await regions.call(WEST, "DeleteItem", Key={"id": {"S": NAMES[3]}})
        await trimmed(regions)
        with patch.object(refill.TableRefill, "_merge", merge_and_pause), patch.object(refill, "PAGE_BYTES", 1):
            await restore(regions, copies, WEST)
            await says(regions, WEST, "is being refilled")
            assert await until(lambda: not trouble(regions, WEST), 60, step=0.05), "the refill does not end"
        await regions.start()
        await recovers(regions, "".join(sorted(set(NAMES) - {NAMES[3]})), [WEST])
        replicas = [hosted for node in regions.clusters[WEST].nodes for hosted in node.hosted_of(TABLE)]
        assert not any(hosted.store.get(key_of(NAMES[3])) for hosted in replicas if hosted.partition.split is None)

    merge, numbers = refill.TableRefill._merge, count()
    run(story, *REGIONS)


@pytest.mark.parametrize(
    ("damaged", "event"),
    [
        pytest.param("donor", nothing_else_happens, marks=pytest.mark.extended),
        pytest.param("restored", the_leader_moves, marks=pytest.mark.extended),
        pytest.param("donor", the_leader_moves, marks=pytest.mark.slow),
        pytest.param("donor", the_partition_splits, marks=pytest.mark.slow),
        pytest.param("donor", the_region_is_lost, marks=pytest.mark.slow),
        pytest.param("restored", nothing_else_happens, marks=pytest.mark.slow),
        pytest.param("restored", the_partition_splits, marks=pytest.mark.slow),
    ],
)
def test_a_refill_reads_again_what_a_damaged_old_node_has_sent(damaged, event):
    async def after_page(regions, number, donor):
        region, name = (donor, NAMES[2]) if damaged == "donor" else (WEST, NAMES[3])
        if number == 0:
            hide_an_item(regions, region, name, hide_from_old_reads)
        elif number == 4:
            await event(regions, region)

    with old_sources():
        refill_item_by_item(after_page)


@pytest.mark.parametrize("damaged", tiered(extended=["donor"], slow=["restored"]))
def test_a_refill_goes_on_at_another_replica_if_a_page_is_damaged(damaged):
    async def after_page(regions, number, donor):
        numbers.append(number)
        if number == 0:
            hide_an_item(regions, *((donor, NAMES[2]) if damaged == "donor" else (WEST, NAMES[3])))

    numbers = []
    refill_item_by_item(after_page)
    assert len(numbers) == len(NAMES) - 1, "a page was read twice"


@pytest.mark.slow
def test_a_refill_ends_although_no_leader_lasts_for_the_whole_table():
    async def after_page(regions, number, _donor):
        if number % 4 == 3:
            await the_leader_moves(regions, WEST)

    with old_sources():
        refill_item_by_item(after_page)


@pytest.mark.slow
def test_a_refill_waits_for_an_old_donors_long_verification():
    async def after_page(regions, number, donor):
        if number == 0:
            hide_an_item(regions, donor, NAMES[2], hide_from_old_reads)

    with old_sources(steps=40, step_s=refill.RECHECK_SLICE_S / 20):
        refill_item_by_item(after_page)


@pytest.mark.extended
def test_a_new_region_gets_an_item_whose_page_is_damaged():
    async def story(regions):
        await regions.start()
        await regions.create(EAST)
        await write(regions, NAMES)
        await asyncio.sleep(1)
        hide_an_item(regions, EAST, NAMES[2])
        await regions.update_replica(EAST, "Create", WEST)
        assert await until(lambda: regions.states(WEST) == {EAST: "ACTIVE", WEST: "ACTIVE"}, 60, step=0.05)
        assert await ids(regions, WEST) == "".join(sorted(NAMES))

    run(story, EAST, WEST)
