"""One story for each rule by which global tables heal, and the mutants that break these rules."""

import asyncio
from unittest.mock import AsyncMock, patch

import pytest
from msgspec.structs import replace

from tests.simulation.harness.cluster import CLUSTER_ID
from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST
from tests.simulation.healing.world import HEALS_S, RETENTION_S, becomes, story
from tests.support.mutants.patches import edited, nothing_async, replaced, wrapped
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.cluster.wire import regions_pb2
from trizone.dynamo import link_states
from trizone.dynamo.regions import next_since, replica_of, with_entry
from trizone.replicator import apply, horizon, missing_rows
from trizone.replicator.apply import RegionApplier
from trizone.replicator.catalog import change_table
from trizone.replicator.compare import Comparer
from trizone.replicator.link import Link
from trizone.replicator.refills import Refills
from trizone.replicator.removed_items import RemovedItems
from trizone.replicator.status import ReplicatorMetrics
from trizone.replicator.tombstone_bound import TombstoneBound
from trizone.storagenode.state.applying import WriteBatchBuilder
from trizone.storagenode.state.region_roll_call import RegionRollCall

THREE = (EAST, WEST, SOUTH)
SMALL_BOUND = {"tombstone_bytes_max": 1}


async def described(table, region):
    replicas = (await table.call(region, "DescribeTable"))["Table"].get("Replicas", ())
    return {each["RegionName"]: each for each in replicas}


def metric(table, region, name):
    (family,) = (each for each in ReplicatorMetrics(table.replicator(region)).collect() if each.name == name)
    return {tuple(sample.labels.values()): sample.value for sample in family.samples if sample.value}


async def deleted_for_good(table, region, *ids, left=()):
    await table.delete(region, *ids)
    await table.converges_to(*left)
    await table.forgets_tombstones()


# --- absences ---


@story(*THREE)
async def test_an_absent_writer_leaves_the_healthy_pair_alone(table):
    await table.regions.clusters[SOUTH].replicators[0].crash()
    await table.put(SOUTH, "during")
    await asyncio.sleep(RETENTION_S + 3)
    await table.mend()
    await table.put(EAST, "after")
    await table.converges_to("during", "after")
    assert table.link(EAST, SOUTH).generation
    assert not table.link(EAST, WEST).generation
    assert [each["ReplicaStatus"] for each in (await described(table, EAST)).values()] == ["ACTIVE"] * 2


@story(tier=pytest.mark.extended)
async def test_a_gap_is_shown_and_refilled_in_both_directions(table):
    await table.put(EAST, "a", "b")
    await table.converges_to("a", "b")
    table.cut(WEST)
    for region, deleted in ((EAST, "a"), (WEST, "b")):
        await table.put(region, region)
        await table.delete(region, deleted)
    await becomes(table, EAST, WEST, "BROKEN")
    shown = (await described(table, EAST))[WEST]
    assert shown["ReplicaStatus"] == "REGION_DISABLED"
    assert f"between {EAST} and {WEST} has a gap" in shown["ReplicaStatusDescription"]
    await asyncio.sleep(RETENTION_S)
    assert metric(table, EAST, "trizone_region_link_state") == {(TABLE, WEST, "broken"): 1}
    assert metric(table, EAST, "trizone_region_lag_seconds")[TABLE, WEST] >= RETENTION_S
    await table.mend()
    await table.converges_to(EAST, WEST)
    assert not await table.saved(EAST) | await table.saved(WEST), "tombstones were not kept"
    await table.forgets_tombstones()


@story()
async def test_a_replica_with_a_gap_can_be_removed(table):
    table.cut(WEST)
    await table.put(EAST, "a")
    await becomes(table, EAST, WEST, "BROKEN")
    await table.regions.update_replica(EAST, "Delete", WEST)
    await table.mend()
    assert await until(lambda: table.regions.states(WEST) is None and table.regions.states(EAST)[WEST] == "REMOVED")
    assert not metric(table, EAST, "trizone_region_link_state")


async def beyond_the_bound(table):
    """EAST forgets its deletes. It cannot know whether one of them was of the item that WEST wrote meanwhile."""
    await table.put(EAST, "from east")
    await table.put(WEST, "from west")
    await table.converges_to("from east", "from west")
    table.cut(WEST)
    await table.put(WEST, "doubtful")
    await table.delete(EAST, "from east", "from west")
    await table.forgets_tombstones(EAST)
    await table.put(WEST, "late")
    await table.mend()
    await becomes(table, EAST, WEST, "HELD")
    assert await table.ids(WEST) == {"doubtful", "late"}
    assert await table.saved(WEST) == {"from east", "from west"}, "removed items are not saved"
    assert f": 1 in {WEST}." in (await described(table, EAST))[WEST]["ReplicaStatusDescription"]


@story(replicator=SMALL_BOUND)
async def test_trusting_the_region_that_has_an_item_keeps_it(table):
    await beyond_the_bound(table)
    assert "none of the regions" in (await table.repair(EAST, "mars")).errors[0]
    assert list((await table.repair(EAST, WEST)).links) == [f"{WEST} and {EAST}"]
    await table.converges_to("doubtful", "late")


@story(replicator=SMALL_BOUND)
async def test_trusting_the_region_that_lacks_an_item_removes_it(table):
    await beyond_the_bound(table)
    await table.repair(WEST, EAST)
    await table.converges_to("late")
    (name,) = (each for each in table.regions.topology(WEST).table_names() if each.endswith("-undecided"))
    assert await table.ids(WEST, name) == {"doubtful"}


@story(*THREE)
async def test_a_dissolved_table_is_named_and_rejoins(table):
    def as_a_release_did(definition):
        for region in (EAST, WEST):
            entry = replace(replica_of(definition, region), state="CUT_OFF", since=next_since(definition, 0), by=SOUTH)
            definition = with_entry(definition, entry)
        return definition

    await table.put(EAST, "old")
    await table.converges_to("old")
    await change_table(table.replicator(SOUTH).catalog, TABLE, as_a_release_did)
    for region, other in ((EAST, WEST), (WEST, EAST), (SOUTH, EAST)):
        await becomes(table, region, other, "DISSOLVED")
        await table.put(region, region)
    await table.delete(EAST, "old")
    await table.forgets_tombstones(EAST)
    assert metric(table, EAST, "trizone_region_link_state").keys() == {(TABLE, each, "dissolved") for each in THREE[1:]}
    reply = await table.repair(WEST)
    assert (len(reply.links), list(reply.errors)) == (3, [])
    await table.converges_to(*THREE)
    assert await until(lambda: all(set(table.regions.states(each).values()) == {"ACTIVE"} for each in THREE))
    assert not (await table.repair(WEST)).links
    assert "or all of them" in (await table.repair(WEST, EAST, SOUTH)).errors[0]


@story(replicator=SMALL_BOUND, nodes={"region_retention": 1000.0})
async def test_the_bound_holds_for_a_region_that_answers_but_takes_nothing(table):
    await table.put(EAST, "a")
    await table.converges_to("a")
    with patch.object(RegionApplier, "_with_retries", AsyncMock(side_effect=lambda _work, refuse: refuse("full"))):
        await table.delete(EAST, "a")
        await table.forgets_tombstones(EAST)
    await table.converges_to()


# --- rollbacks ---


async def copy_with_stale_items(table):
    """Return a copy of WEST with two items whose tombstones no longer exist. It lacks the item "between"."""
    await table.put(EAST, "from east")
    await table.put(WEST, "from west")
    await table.converges_to("from east", "from west")
    copy = table.copy(WEST)
    await table.put(WEST, "between")
    await deleted_for_good(table, EAST, "from east", "from west", left=["between"])
    return copy


async def start_unheard(table, region):
    table.cut(region)
    await table.regions.start()


@story(tier=pytest.mark.extended)
async def test_a_restored_region_keeps_its_new_writes_and_revives_nothing(table):
    copy = await copy_with_stale_items(table)
    for kept in (["first"], ["first", "second"]):
        await table.restore(WEST, copy)
        await table.mend()
        await table.put(WEST, kept[-1])
        await table.converges_to("between", *kept)
        assert await table.saved(WEST) == {"from east", "from west"}, "removed items are not saved"
        await table.put(WEST, kept[-1], value="after the refill")
        await table.converges_to("between", *kept)
        await table.forgets_tombstones()


@story()
async def test_a_restored_region_is_noticed_after_it_has_passed_its_lost_positions(table):
    copy = table.copy(WEST)
    await table.put(WEST, "lost")
    assert await table.arrives(EAST, "lost")
    await table.restore(WEST, copy, keeps_catalog=True)
    await table.stop(EAST)
    await start_unheard(table, WEST)
    new = [f"new-{number}" for number in range(30)]
    await table.put(WEST, *new)
    await table.mend()
    await table.converges_to("lost", *new)


@story()
async def test_a_restored_region_that_lost_many_positions_is_heard_again(table):
    copy = table.copy(WEST)
    await table.put(WEST, *["lost"] * 50)
    await table.converges_to("lost")
    await table.restore(WEST, copy)
    await table.mend()
    await table.converges_to("lost")
    await table.put(WEST, "new")
    await table.converges_to("lost", "new")


@story()
async def test_a_comparison_succeeds_only_once_a_restored_region_is_current(table):
    async def compares():
        request = regions_pb2.CompareRequest(cluster_id=CLUSTER_ID, table=TABLE)
        return not (await table.replicator(WEST)._compare_now(request)).comparisons[0].error

    await table.restore(WEST, await copy_with_stale_items(table))
    await start_unheard(table, WEST)
    assert await until(
        lambda: [each.to_wire(0).link for each in table.replicator(WEST).table_links()] == ["UNCONFIRMED"]
    )
    await table.mend()
    assert await until(compares, HEALS_S)
    assert await table.ids(WEST) == {"between"}


@story()
async def test_a_restored_region_that_only_received_is_noticed(table):
    copy = table.copy(WEST)
    await table.put(EAST, "acknowledged")
    await table.converges_to("acknowledged")
    await asyncio.sleep(2)
    await table.restore(WEST, copy)
    await table.stop(EAST)
    await table.mend()
    await table.converges_to("acknowledged")


@story()
async def test_restarts_and_splits_are_no_rollback(table):
    ids = [f"item-{number}" for number in range(12)]
    for region in (EAST, WEST):
        await table.put(region, *ids)
        await table.split(region)
        assert await until(lambda region=region: len(table.replicator(region).table_links()[0].partitions) == 3)
        await table.put(region, *ids)
        await table.converges_to(*ids)
        await table.stop(region)
        await table.mend()
    await table.converges_to(*ids)
    assert not table.link(EAST, WEST).generation, "a healthy link was refilled"


@story(tier=pytest.mark.extended)
async def test_the_operator_decides_if_both_went_back(table):
    """WEST never sees the item or its tombstone again, and must still not take it for a new one."""
    west = table.copy(WEST)
    await table.put(WEST, "deleted")
    await table.converges_to("deleted")
    east = table.copy(EAST)
    await deleted_for_good(table, EAST, "deleted")
    await table.restore(WEST, west)
    await table.mend()
    await table.converges_to()
    await table.restore(EAST, east)
    await table.mend()
    await becomes(table, EAST, WEST, "HELD")
    assert table.link(EAST, WEST).went_back == (WEST, EAST)
    await table.repair(EAST, WEST)
    await table.converges_to()


@story(*THREE, replicated=False)
async def test_a_replica_that_was_added_after_a_delete_does_not_revive_the_item(table):
    await table.regions.update_replica(EAST, "Create", WEST)
    await table.put(EAST, "deleted")
    assert await table.arrives(WEST, "deleted")
    copy = table.copy(WEST)
    await table.delete(EAST, "deleted")
    await table.forgets_tombstones(EAST, WEST)
    await table.regions.update_replica(EAST, "Create", SOUTH)
    assert await until(lambda: all(table.regions.states(each) == dict.fromkeys(THREE, "ACTIVE") for each in THREE))
    await table.restore(WEST, copy)
    await table.mend()
    assert await until(lambda: SOUTH in table.regions.states(WEST))
    await table.converges_to()


@story(*THREE)
async def test_a_lost_write_that_one_region_has_reaches_the_third(table):
    """SOUTH has seen nothing of what WEST has lost, so their link is not refilled."""
    copy = table.copy(WEST)
    table.cut(WEST, SOUTH)
    await table.put(WEST, "lost")
    assert await table.arrives(EAST, "lost")
    await table.restore(WEST, copy)
    await table.mend()
    await table.converges_to("lost")


@story()
async def test_a_restored_region_does_not_expire_what_was_renewed(table):
    await table.put(EAST, "session", lives_s=4)
    await table.converges_to("session")
    copy = table.copy(WEST)
    await table.put(EAST, "session")
    await asyncio.sleep(5)
    await table.restore(WEST, copy)
    await start_unheard(table, WEST)
    await table.put(WEST, "expired", lives_s=-5)
    await asyncio.sleep(2)
    await table.mend()
    assert await until(lambda: table.is_at_rest() and len(table.rows(EAST)) < 2, HEALS_S, 0.5)
    await table.converges_to("session")


@story()
async def test_a_region_whose_clock_went_back_with_it_loses_no_write(table):
    copy = await copy_with_stale_items(table)
    await table.restore(WEST, copy)
    for member in table.regions.clusters[WEST].members:
        member.clock.skew -= 40
    await start_unheard(table, WEST)
    await table.put(WEST, "dated too early")
    await table.mend()
    await becomes(table, EAST, WEST, "HELD")
    await table.repair(EAST, WEST)
    await table.converges_to("between", "dated too early")


# --- mutants ---

MUTANTS = Mutants(lambda seed, test: test(seed=seed), seeds=range(1, 3))
APART, LOST, BACK = "do not converge", "writes are lost", "deleted items are back"
RESTORED = test_a_restored_region_keeps_its_new_writes_and_revives_nothing
GAP = test_a_gap_is_shown_and_refilled_in_both_directions
BOUND = test_trusting_the_region_that_has_an_item_keeps_it

MUTANTS.add("leave a gap", GAP, APART, replaced(Refills, "_reopen", nothing_async))
MUTANTS.add(
    "refill in one direction",
    GAP,
    APART,
    edited(Comparer, "_mend_ranges", "(run, run.here, run.there,", "(run, run.there, run.here,"),
)
MUTANTS.add(
    "keep no tombstones for an absent region",
    GAP,
    f"tombstones were not kept|{APART}|{LOST}",
    replaced(horizon, "_lowest", lambda _stamps, settle_ms: settle_ms << 16),
)
MUTANTS.add(
    "keep tombstones without a bound",
    BOUND,
    "tombstones stay",
    edited(TombstoneBound, "_has_too_many", "size > self._bytes_max", "False"),
)
MUTANTS.add("delete without proof", BOUND, "never HELD", replaced(missing_rows, "_was_received", lambda *_: True))
MUTANTS.add(
    "copy every missing item", RESTORED, BACK, replaced(apply, "judge", lambda *_: missing_rows.MissingRow.KEPT)
)
MUTANTS.add("remove without saving", RESTORED, "not saved", replaced(RemovedItems, "save", nothing_async))
MUTANTS.add(
    "keep the accepted positions of a lost history",
    test_a_restored_region_that_lost_many_positions_is_heard_again,
    APART,
    edited(RegionApplier, "_writes", "entry.number if entry.link.generation else entry.since", "entry.since"),
)
MUTANTS.add(
    "compare positions without their terms",
    test_a_restored_region_is_noticed_after_it_has_passed_its_lost_positions,
    APART,
    edited(RegionRollCall, "hear", "ends.get(each.term, forgotten)", "applied.position"),
)
MUTANTS.add(
    "forget acknowledgements",
    test_a_restored_region_that_only_received_is_noticed,
    APART,
    edited(Link, "_confirm", "list(self._acknowledged.values())", "[]"),
)
MUTANTS.add(
    "check a parent against its children",
    test_restarts_and_splits_are_no_rollback,
    f"a healthy link was refilled|{APART}",
    edited(RegionRollCall, "hear", "if sealed and not", "if False and not"),
)
MUTANTS.add(
    "take over no floor",
    test_the_operator_decides_if_both_went_back,
    "never HELD",
    edited(WriteBatchBuilder, "_add_region_command", "command.attested.floor > self.history.floor", "False"),
)
MUTANTS.add(
    "pass nothing on to a third region",
    test_a_lost_write_that_one_region_has_reaches_the_third,
    APART,
    edited(link_states, "with_result", "other.link.owed_comparisons + 1", "0"),
)
MUTANTS.add(
    "prove a receipt by the clock",
    test_a_region_whose_clock_went_back_with_it_loses_no_write,
    "never HELD",
    edited(missing_rows, "_was_received", "row.receipt != RegionalRow.UNKNOWN", "False"),
)
MUTANTS.add(
    "accept the proof of a region that went back",
    test_the_operator_decides_if_both_went_back,
    "never HELD",
    wrapped(
        apply, "judge", lambda judge: lambda row, table, holder, stamp: judge(row, table, _unmarked(holder), stamp)
    ),
)


def _unmarked(entry):
    return replace(entry, link=replace(entry.link, went_back=()))


class TestMutants(MutantTests):
    mutants = MUTANTS
