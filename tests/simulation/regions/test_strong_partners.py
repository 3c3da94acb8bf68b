"""Two regions of a strong table wait for a third that may alone have acknowledged writes, and for no other."""

import asyncio
from contextlib import redirect_stdout
from functools import partial
from io import StringIO
from unittest.mock import Mock, patch

import pytest

from tests.simulation.faults.journals import _replace_copies
from tests.simulation.harness.cluster import CLUSTER_ID
from tests.simulation.harness.copies import disks_of, put_disks
from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST, run
from tests.simulation.regions.strong_restores import (
    begin,
    cut_between,
    detach_by_command,
    dropping,
    is_in,
    opened,
    recovers,
    restore,
    says,
    serves_nothing,
    trimmed,
    trouble,
    write,
)
from tests.simulation.regions.strong_steps import REGIONS, dissolve, ids, lose, put
from tests.support.mutants.patches import edited
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.cli import region_repairs
from trizone.cluster.wire import regions_pb2
from trizone.errors import CommandError
from trizone.replicator.strong.context import JournalContext
from trizone.replicator.strong.host import _OwnerTerm
from trizone.replicator.strong.log import JournalLog
from trizone.replicator.strong.roll_call import JournalRollCall
from trizone.replicator.strong.ticks import RegionTicks
from trizone.replicator.strong.voter import RETURNS_MAX, JournalVoter

RECORDED_S = 4.0
"""Virtual seconds in which the regions store who is out, and each other's ticks."""
STORIES = {}


def story(function):
    """Register a story, and turn it into a function that runs it."""
    return STORIES.setdefault(function.__name__, partial(run, function, *REGIONS))


def start(regions, *names):
    for name in names:
        regions.clusters[name].start()


def copy_of(regions, region):
    return {region: disks_of(regions.clusters[region])}


async def serves(regions, region, expected, seconds=12):
    is_led = await until(lambda: (journal := opened(regions, region)) and journal.voter.leader, seconds, step=0.05)
    assert is_led, f"two regions do not suffice: {trouble(regions, region)}"
    assert await ids(regions, region) == expected, f"{region} has wrong items"


async def waits_for(regions, absent, *names):
    await serves_nothing(regions, *names)
    for name in names:
        advice = f"`trizone regions accept-loss {name} --without {absent}`"
        assert advice in trouble(regions, name), f"{name} names no command"
        assert advice in await put(regions, name, "x")


async def accept_loss(regions, region, without):
    """Run the command, and return what it prints, or its error."""
    request = regions_pb2.AcceptLossRequest(cluster_id=CLUSTER_ID, without=without)
    client = Mock()
    client.accept_loss.return_value = await regions.clusters[region].replicators[0].replicator.accept_loss(request)
    with redirect_stdout(StringIO()) as printed:
        try:
            if without:
                region_repairs.go_on_without(client, region, without)
            else:
                region_repairs.accept_loss(client, region)
        except CommandError as error:
            print(error)
    return printed.getvalue()


async def write_without(regions, away, region=EAST):
    await lose(regions, away)
    await write(regions, "b", region)
    await asyncio.sleep(RECORDED_S)


async def forget_a_later_write(regions, holder, restored, away, witness=None):
    """Leave the item c only in `holder`, which is down. The copy was taken while `away` was out."""
    await begin(regions, witness=witness)
    writer = restored if holder == witness else holder
    await write_without(regions, away, writer)
    copies = copy_of(regions, restored)
    await write(regions, "c", writer)
    await asyncio.sleep(0.05)  # the holder's table has it, and its head does not say so yet
    await lose(regions, holder)
    await restore(regions, copies, restored)
    start(regions, away)


async def forget_who_was_out(regions):
    """Leave the item b only in EAST, which is down. WEST was copied while it was idle, before SOUTH left."""
    await begin(regions)
    await asyncio.sleep(RECORDED_S)
    copies, heads = copy_of(regions, WEST), [opened(regions, each).log.store.head for each in REGIONS]
    await asyncio.sleep(RECORDED_S)
    assert [opened(regions, each).log.store.head for each in REGIONS] == heads, "an idle journal flushes"
    await write_without(regions, SOUTH)
    await lose(regions, EAST)
    await restore(regions, copies, WEST)
    start(regions, SOUTH)


# --- waits ---


@story
async def a_restored_region_and_one_that_was_away_wait_for_the_third(regions):
    await forget_a_later_write(regions, EAST, WEST, SOUTH)
    await waits_for(regions, EAST, WEST, SOUTH)
    await regions.start()
    await recovers(regions, "abc")


@story
async def a_restored_leader_waits_for_the_witness(regions):
    await forget_a_later_write(regions, SOUTH, EAST, WEST, witness=SOUTH)
    await waits_for(regions, SOUTH, EAST, WEST)
    await regions.start()
    await recovers(regions, "abc", (EAST, WEST))


@story
async def the_region_that_was_away_had_led(regions):
    await forget_a_later_write(regions, SOUTH, WEST, EAST)
    await waits_for(regions, SOUTH, EAST, WEST)
    await regions.start()
    await recovers(regions, "abc")


@story
async def an_idle_copy_from_before_the_third_left_is_recognized_also_after_restarts(regions):
    await forget_who_was_out(regions)
    await waits_for(regions, EAST, WEST, SOUTH)
    await lose(regions, WEST, SOUTH)
    start(regions, WEST, SOUTH)
    await waits_for(regions, EAST, WEST, SOUTH)
    await regions.start()
    await recovers(regions, "ab")
    await lose(regions, *REGIONS)
    start(regions, WEST, SOUTH)
    await serves(regions, WEST, "ab")


@story
async def an_old_copy_that_runs_alone_stays_recognizable(regions):
    await forget_who_was_out(regions)
    await lose(regions, SOUTH)
    await asyncio.sleep(4 * RECORDED_S)
    start(regions, SOUTH)
    await waits_for(regions, EAST, WEST, SOUTH)


# --- no waits ---


@story
async def one_region_is_dead_and_the_others_restart_together_and_in_turns(regions):
    await begin(regions)
    await write_without(regions, EAST, WEST)
    for names in ((WEST, SOUTH), (WEST,), (SOUTH,)):
        await lose(regions, *names)
        start(regions, *names)
        assert await until(lambda: all(opened(regions, each) for each in (WEST, SOUTH)), step=0.05)
        is_prompt = await until(lambda: all(opened(regions, each).roll_call.is_admitted for each in (WEST, SOUTH)), 3)
        assert is_prompt, "they wait for a region that is out"
        await serves(regions, WEST, "ab")
    await regions.start()
    await recovers(regions, "ab")


@story
async def the_third_has_caught_up_and_then_another_dies(regions):
    await begin(regions)
    await write_without(regions, SOUTH)
    await regions.start()
    await recovers(regions, "ab")
    await asyncio.sleep(RECORDED_S)
    await lose(regions, *REGIONS)
    start(regions, WEST, SOUTH)
    await serves(regions, WEST, "ab")


@story
async def all_regions_are_restored_from_idle_copies_of_different_times(regions):
    await begin(regions)
    copies = {}
    for name in REGIONS:
        await asyncio.sleep(RECORDED_S)
        copies |= copy_of(regions, name)
    await lose(regions, *REGIONS)
    for name in REGIONS:
        put_disks(regions.clusters[name], copies[name])
    await regions.start()
    await recovers(regions, "a")


@story
async def a_flapping_region_causes_few_flushes(regions):
    await begin(regions)
    before = opened(regions, WEST).log.store.head.flushes
    for _ in range(3 * RETURNS_MAX):
        with dropping(lambda _, message: is_in(SOUTH) and message.HasField("beat_reply")):
            await asyncio.sleep(2.5)
        await asyncio.sleep(2)
    flushes = opened(regions, WEST).log.store.head.flushes - before
    assert flushes, "who is out is not stored"
    assert flushes <= 2 * RETURNS_MAX + 1, "each flap is flushed"
    assert await until(lambda: not opened(regions, WEST).log.store.head.out, 60, step=0.2)


@story
async def nobody_is_out_below_the_feature_level(regions):
    with patch.object(JournalContext, "records_partners", False):
        await begin(regions)
        await write_without(regions, SOUTH)
        assert not opened(regions, EAST).log.store.head.out, "an older leader would leave this record behind"


# --- remedies ---


@story
async def an_operator_gives_up_the_awaited_region_which_is_then_refilled(regions):
    await forget_a_later_write(regions, EAST, WEST, SOUTH)
    await says(regions, SOUTH, f"waits for {EAST}")
    assert f"accept-loss {SOUTH} --without {EAST}" in await accept_loss(regions, SOUTH, "")
    assert f"waits for {WEST}, so nothing was changed" in await accept_loss(regions, SOUTH, WEST)
    await waits_for(regions, EAST, WEST, SOUTH)
    assert f"Table {TABLE} goes on without {EAST}" in await accept_loss(regions, SOUTH, EAST)
    await serves(regions, WEST, "ab")
    assert "nothing was changed" in await accept_loss(regions, SOUTH, EAST)
    await write(regions, "d", WEST)
    await lose(regions, WEST, SOUTH)
    start(regions, WEST, SOUTH)
    await serves(regions, WEST, "abd")
    await regions.start()
    await recovers(regions, "abd")


@story
async def the_given_up_region_has_led_an_epoch_that_the_others_do_not_know(regions):
    await begin(regions)
    await asyncio.sleep(RECORDED_S)
    copies = copy_of(regions, WEST)
    await asyncio.sleep(RECORDED_S)
    await lose(regions, EAST)
    with dropping(lambda _, message: is_in(WEST) and message.vote_request.epoch):  # so that SOUTH wins
        await write(regions, "b", SOUTH)
    await asyncio.sleep(1)
    await lose(regions, SOUTH)
    await restore(regions, copies, WEST)
    start(regions, EAST)
    await says(regions, WEST, f"waits for {SOUTH}")
    await accept_loss(regions, WEST, SOUTH)
    await write(regions, "c", WEST)
    await regions.start()
    await says(regions, SOUTH, "have lost writes that this one has")
    assert await until(lambda: not opened(regions, SOUTH).voter.leader, step=0.05)
    await detach_by_command(regions, SOUTH)
    assert await ids(regions, SOUTH) == "ab"


@story
async def a_region_that_knows_of_its_loss_goes_on_without_the_dead_one(regions):
    copies = await begin(regions)
    await write_without(regions, SOUTH)
    await restore(regions, copies, WEST)
    await says(regions, WEST, f"needs an answer from {SOUTH} to vote again. The table waits for {SOUTH}")
    await accept_loss(regions, WEST, SOUTH)
    assert await until(lambda: not trouble(regions, WEST), 20, step=0.05)
    await serves(regions, WEST, "ab")


@story
async def an_accepted_loss_outlasts_a_refill_and_ends_below_the_feature_level(regions):
    with patch.object(JournalContext, "records_partners", False):
        copies = await begin(regions)
        await write(regions, "b")
        await trimmed(regions)
        await lose(regions, SOUTH)
        await restore(regions, copies, WEST)
        await says(regions, WEST, f"The table waits for {SOUTH}")
        await accept_loss(regions, WEST, SOUTH)
        assert await until(lambda: opened(regions, WEST) and not trouble(regions, WEST), 40, step=0.05)
        await serves(regions, WEST, "ab")
        start(regions, SOUTH)
        heads = lambda: [opened(regions, each).log.store.head for each in (EAST, WEST)]  # noqa: E731
        assert await until(lambda: not any(head.out or head.given_up for head in heads()), 30, step=0.05)


@story
async def a_partner_that_has_lost_its_copy_is_given_up_and_the_table_dissolved(regions):
    await begin(regions)
    await write_without(regions, SOUTH)
    member = regions.clusters[WEST].replicators[0]
    member.process.start(_replace_copies(member.replicator.journals._context))
    await lose(regions, EAST)
    await regions.start()
    await says(regions, EAST, f"waits for {WEST}")
    await accept_loss(regions, EAST, WEST)
    await serves(regions, SOUTH, "ab")
    await dissolve(regions, EAST, WEST, SOUTH)


@story
async def a_lone_region_accepts_no_loss_and_a_waiting_one_can_be_detached(regions):
    await forget_a_later_write(regions, EAST, WEST, SOUTH)
    with cut_between(regions, WEST, SOUTH):
        await says(regions, WEST, "cannot reach another region")
        assert "nothing was changed" in await accept_loss(regions, WEST, EAST)
    await says(regions, WEST, f"waits for {EAST}")
    await detach_by_command(regions, WEST)
    assert await ids(regions, WEST) == "ab"


CITED = (
    "a_restored_region_and_one_that_was_away_wait_for_the_third",
    "one_region_is_dead_and_the_others_restart_together_and_in_turns",
)
"""The guarantees name these stories."""
OTHERS = [name for name in STORIES if name not in CITED]


@pytest.mark.parametrize("name", tiered(extended=CITED, rotating=OTHERS[:1], slow=OTHERS))
def test_two_regions_wait_only_for_a_partner(name):
    STORIES[name]()


STALE, UNAVAILABLE = "serves a stale read", "two regions do not suffice"

MUTANTS = Mutants()
MUTANTS.add(
    "keep who is out only in memory",
    a_restored_region_and_one_that_was_away_wait_for_the_third,
    STALE,
    edited(JournalVoter, "__init__", "out=head.out,", ""),
)
MUTANTS.add(
    "tell no follower who is out",
    a_restored_region_and_one_that_was_away_wait_for_the_third,
    STALE,
    edited(JournalVoter, "_beat", "beat.out.extend(core.out)", "pass"),
)
MUTANTS.add(
    "store who is out only with entries",
    a_flapping_region_causes_few_flushes,
    "is not stored",
    edited(JournalLog, "record_out", "self.save()", "pass"),
)
MUTANTS.add(
    "trust an old copy",
    an_idle_copy_from_before_the_third_left_is_recognized_also_after_restarts,
    STALE,
    edited(JournalRollCall, "_distrust_old_copy", "partners.distrust_all(self._voter.core)", "pass"),
)
MUTANTS.add(
    "distrust a restored region for good",
    an_idle_copy_from_before_the_third_left_is_recognized_also_after_restarts,
    UNAVAILABLE,
    edited(JournalLog, "_flush", "old_copy=self.old_copy,", ""),
)
MUTANTS.add(
    "send ticks only with messages",
    an_old_copy_that_runs_alone_stays_recognizable,
    STALE,
    edited(_OwnerTerm, "_tick", "link.owner is not None and", "False and"),
)
MUTANTS.add(
    "tick alone",
    an_old_copy_that_runs_alone_stays_recognizable,
    STALE,
    edited(RegionTicks, "next", "self._known is not None and is_ticking", "is_ticking"),
)
MUTANTS.add(
    "record every return",
    a_flapping_region_causes_few_flushes,
    "each flap is flushed",
    edited(JournalVoter, "_review", "now - self._returns[0] < RETURNS_PERIOD_S", "False"),
)
MUTANTS.add(
    "review at any feature level",
    nobody_is_out_below_the_feature_level,
    "an older leader",
    edited(JournalVoter, "_review", "not self._context.records_partners", "False"),
)
MUTANTS.add(
    "accept the loss in one region only",
    an_operator_gives_up_the_awaited_region_which_is_then_refilled,
    UNAVAILABLE,
    edited(JournalRollCall, "hear", "self.accept_loss()", "pass"),
)
MUTANTS.add(
    "keep given-up writes in the table",
    an_operator_gives_up_the_awaited_region_which_is_then_refilled,
    "has wrong items",
    edited(JournalRollCall, "hear", "message.is_out and", "False and"),
)
MUTANTS.add(
    "reuse the epochs of the given-up region",
    the_given_up_region_has_led_an_epoch_that_the_others_do_not_know,
    "does not say",
    edited(JournalRollCall, "accept_loss", "self._voter.skip_epochs()", "pass"),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
