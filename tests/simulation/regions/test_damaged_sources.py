"""A region's backfill and a strong table's refill copy every item, also if a store hides one while they run."""

import asyncio
from itertools import count
from unittest.mock import patch

import pytest

from tests.simulation.harness.linked_regions import EAST, TABLE, WEST, run
from tests.simulation.harness.stores import damage_row
from tests.simulation.regions.strong_restores import begin, recovers, restore, says, split, trimmed, trouble, write
from tests.simulation.regions.strong_steps import REGIONS, ids, lose
from tests.support.waiting import until
from trizone.dynamo.keys import row_key
from trizone.dynamo.table import KeySchema
from trizone.replicator.strong import refill
from trizone.storagenode.connections.router_connection import Responder
from trizone.storagenode.feeds.reader_loop import ReaderLoop
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.integrity.verification import Verification


def key_of(name):
    return row_key(KeySchema(("id",)), {"id": "S"}, {"id": {"S": name}})


NAMES = sorted("abcdefgh", key=key_of)
"""Names of items, in the order in which a copy reads them."""


def leader_in(regions, region):
    """Return the node that leads the table's only partition, and its replica."""
    replicas = [(node, hosted) for node in regions.clusters[region].nodes for hosted in node.hosted_of(TABLE)]
    (leader,) = [(node, hosted) for node, hosted in replicas if hosted.serving]
    return leader


def hide_an_item(regions, region, name):
    """Take an item from the leader's store, behind the back of its row sum."""
    _, hosted = leader_in(regions, region)
    damage_row(hosted.store, layout.ITEM + key_of(name), None)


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
def test_a_refill_reads_again_what_a_damaged_store_has_sent(damaged, event):
    async def after_page(regions, number, donor):
        region, name = (donor, NAMES[2]) if damaged == "donor" else (WEST, NAMES[3])
        if number == 0:
            hide_an_item(regions, region, name)
        elif number == 4:
            await event(regions, region)

    refill_item_by_item(after_page)


@pytest.mark.slow
def test_a_refill_ends_although_no_leader_lasts_for_the_whole_table():
    async def after_page(regions, number, _donor):
        if number % 4 == 3:
            await the_leader_moves(regions, WEST)

    refill_item_by_item(after_page)


@pytest.mark.slow
def test_a_refill_waits_for_a_donors_long_verification(monkeypatch):
    def slow_step(verification, rows, step=Verification.step):
        now = asyncio.get_running_loop().time()
        return now >= ends.setdefault(verification, now + 2 * refill.RECHECK_SLICE_S) and step(verification, rows)

    def late_reply(responder, *reply, send=Responder.query):
        if responder.request.query.is_recheck:
            asyncio.get_running_loop().call_later(0.05, send, responder, *reply)
        else:
            send(responder, *reply)

    async def after_page(regions, number, donor):
        if number == 0:
            hide_an_item(regions, donor, NAMES[2])

    ends = {}
    monkeypatch.setattr(Verification, "step", slow_step)
    monkeypatch.setattr(Responder, "query", late_reply)
    refill_item_by_item(after_page)


@pytest.mark.extended
@pytest.mark.parametrize("event", [nothing_else_happens, the_leader_moves])
def test_a_new_region_gets_an_item_that_was_hidden_from_its_backfill(event):
    def wake_later(loop, hosted, wake=ReaderLoop.wake):
        asyncio.get_running_loop().call_later(0.05, wake, loop, hosted)  # lets time pass while the test holds up steps

    async def story(regions):
        await regions.start()
        await regions.create(EAST)
        await write(regions, NAMES)
        await asyncio.sleep(1)
        _, hosted = leader_in(regions, EAST)
        hide_an_item(regions, EAST, NAMES[2])
        with (
            patch.object(Verification, "step", return_value=False) as step,
            patch.object(ReaderLoop, "wake", wake_later),
        ):
            await regions.update_replica(EAST, "Create", WEST)
            assert await until(lambda: step.called and hosted.lifecycle.unverified_copies, 20, step=0.05)
            await event(regions, EAST)
            assert regions.states(EAST)[WEST] == "FILLING"
        assert await until(lambda: regions.states(WEST) == {EAST: "ACTIVE", WEST: "ACTIVE"}, 60, step=0.05)
        assert await ids(regions, WEST) == "".join(sorted(NAMES))
        assert not hosted.lifecycle.unverified_copies

    run(story, EAST, WEST)
