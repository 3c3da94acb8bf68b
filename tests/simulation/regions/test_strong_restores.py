"""A strong table whose regions are restored from older copies, and a mutant for each rule that protects it."""

import pytest

from tests.simulation.regions import strong_restores as stories
from tests.support.mutants.patches import edited
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from trizone.replicator.strong import store
from trizone.replicator.strong.journal import OwnedJournal
from trizone.replicator.strong.log import JournalLog
from trizone.replicator.strong.refill import TableRefill
from trizone.replicator.strong.roll_call import JournalRollCall
from trizone.replicator.strong.store import JournalStore
from trizone.replicator.strong.voter import JournalVoter
from trizone.replicator.strong.writer import JournalWriter

FIRST, *OTHERS = stories.STORIES
CITED = ("a_region_keeps_the_writes_that_the_others_have_gone_on_without",)
"""The guarantees name these stories."""


@pytest.mark.extended
def test_a_restored_replica_is_refilled():
    stories.STORIES[FIRST]()


@pytest.mark.parametrize("name", tiered(extended=CITED, rotating=OTHERS[:1], slow=OTHERS))
def test_a_restored_region_recovers_or_says_what_it_needs(name):
    stories.STORIES[name]()


STALE, WRONG, STALLS = "serves a stale read", "has wrong items", "stalls the others"
LOST = f"{WRONG}|have lost writes"

MUTANTS = Mutants()
MUTANTS.add(
    "ignore the proof of a loss",
    stories.a_restored_region_decides_no_election_before_it_has_caught_up,
    "does not say",
    edited(JournalRollCall, "hear", "not self._counts.hear(peer, message.flush_counts)", "False"),
)
MUTANTS.add(
    "vote without a roll call",
    stories.the_short_wait_hears_the_only_region_that_knows,
    "two regions do not wait",
    edited(JournalRollCall, "__init__", "True, WAIT_SECONDS", "False, 0.0"),
)
MUTANTS.add(
    "wait for the third region without end",
    stories.two_regions_suffice_after_a_start,
    "two regions do not suffice",
    edited(JournalRollCall, "_end_short_wait", "now >= self._deadline", "False"),
)
MUTANTS.add(
    "stop waiting although the copy went back",
    stories.a_restored_region_waits_for_both_others_and_then_catches_up_without_a_refill,
    "does not say",
    edited(JournalRollCall, "__init__", "dict(self._peers) if head.went_back else ", ""),
)
MUTANTS.add(
    "count the votes of a marked copy",
    stories.a_restored_region_decides_no_election_before_it_has_caught_up,
    STALE,
    edited(JournalRollCall, "__init__", "_LastingDoubt()", "Doubt()"),
)
MUTANTS.add(
    "remove the mark with any entry",
    stories.a_restored_region_decides_no_election_before_it_has_caught_up,
    STALE,
    edited(JournalRollCall, "committed", "entry.id == self._barrier.id", "True"),
)
MUTANTS.add(
    "have no doubt after a start",
    stories.a_loss_that_nobody_attests_is_outvoted,
    LOST,
    edited(JournalRollCall, "__init__", "self._counts.new_doubt()", "Doubt()"),
)
MUTANTS.add(
    "ignore the epochs of the answers",
    stories.a_restored_region_does_not_follow_the_leader_that_it_helped_to_depose,
    STALE,
    edited(JournalRollCall, "hear", "return True", "return False"),
)
MUTANTS.add(
    "tell only the leader of flushes",
    stories.a_follower_attests_the_other_even_after_a_restart,
    LOST,
    edited(JournalRollCall, "tick", "self._told[peer] < head.flushes", "False"),
)
MUTANTS.add(
    "keep the peers' counts only in memory",
    stories.a_follower_attests_the_other_even_after_a_restart,
    LOST,
    edited(JournalLog, "_flush", "dict(self.heard)", "{}"),
)
MUTANTS.add(
    "keep the discarded entries",
    stories.a_witness_discards_its_old_entries_and_votes_again,
    "rows are left",
    edited(JournalStore, "_delete_discarded", "self._deletes(batch)", "{}"),
)
MUTANTS.add(
    "refill without deleting",
    stories.a_replica_is_refilled_while_the_others_go_on,
    WRONG,
    edited(TableRefill, "_merge", "deletes.append(", "id("),
)
MUTANTS.add(
    "refill only missing items",
    stories.a_replica_is_refilled_while_the_others_go_on,
    WRONG,
    edited(TableRefill, "_merge", "differing[own.key].body == own.body", "True"),
)
MUTANTS.add(
    "refill from a restored region",
    stories.two_restored_regions_are_refilled_by_the_third,
    WRONG,
    edited(TableRefill, "donate", " or store.head.is_recovering or self._log.applied < request.base", ""),
)
MUTANTS.add(
    "refill without a fence",
    stories.a_write_from_before_the_restore_arrives_after_the_refill,
    WRONG,
    edited(TableRefill, "_copy", "self._fence", "lambda _: asyncio.sleep(0)"),
)
MUTANTS.add(
    "catch up without an offset",
    stories.an_entry_is_applied_to_the_restored_table_before_those_that_it_lacks,
    WRONG,
    edited(store, "_claimed", "head.is_recovering", "head.has_gap"),
)
MUTANTS.add(
    "trust an evaluation from after the restore",
    stories.a_write_is_evaluated_on_the_restored_table,
    "has undone a write",
    edited(JournalWriter, "_round", "await self._log.store.confirm()", "pass"),
)
MUTANTS.add(
    "trust the clock of another machine than the nodes'",
    stories.a_paused_owner_evaluates_a_write_on_the_restored_table,
    "has undone a write",
    edited(JournalStore, "confirm", "self._shares_clock and ", ""),
)
MUTANTS.add(
    "dissolve before the refill",
    stories.a_refill_says_what_it_needs_and_delays_dissolving,
    STALLS,
    edited(OwnedJournal, "_tick_open", " and not opened.refusal", ""),
)
MUTANTS.add(
    "fail on reading trimmed entries",
    stories.the_leader_trims_what_it_is_reading_for_a_restored_region,
    STALLS,
    edited(JournalVoter, "_fetch", "fetch.first_position >= core.first_position", "True"),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
