"""Runs the stories about partners, and shows with a mutant that each rule is needed."""

import pytest

from tests.simulation.identity.world import run_story
from tests.simulation.partners import stories
from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from trizone.autoadmin.consensus.attester import MemberAttester
from trizone.cluster.flush_counts import Attester
from trizone.cluster.partner_file import PartnerFile
from trizone.replication import partners
from trizone.replication.election import Doubt
from trizone.replication.roll_call import RollCall
from trizone.storagenode.replicas import registry, roll_call
from trizone.storagenode.replicas.partners import NodePartners

CITED = [
    stories.a_server_is_restored_beside_one_that_was_out,
    stories.a_last_frame_is_damaged_beside_a_server_that_was_out,
    stories.one_zone_is_dead_and_the_others_restart_together_and_in_turns,
    stories.all_lose_power_and_one_zone_stays_away,
]
GOES_ON, ADMIN_GOES_ON, OUTAGE = "they go on without", "auto-admin goes on without", "a failure is an outage"
MUTANTS = Mutants(run_story)
_add = MUTANTS.add


@pytest.mark.parametrize("story", tiered(extended=CITED, rotating=stories.STORIES), ids=lambda story: story.__name__)
def test_no_acknowledged_write_is_left_behind(story):
    run_story(1, story)


_CUT = stories.the_third_keeps_running_behind_a_cut
_OLD_COPY = stories.the_copy_is_older_than_the_outage_and_is_restarted_again
_RESTORED = stories.a_server_is_restored_beside_one_that_was_out
_RESTARTS = stories.one_zone_is_dead_and_the_others_restart_together_and_in_turns

_add("a vote counts beside one that was out", _CUT, GOES_ON, edited(Doubt, "needs_all", "ally in out", "False"))
_add("followers are not told", _CUT, GOES_ON, replaced(NodePartners, "_adopt", lambda *_: None))
_add("the record stays in memory", _CUT, GOES_ON, edited(PartnerFile, "save", "encode(out)", "encode({})"))
_add("members are not told", _RESTORED, ADMIN_GOES_ON, replaced(MemberAttester, "record_out", lambda *_: False))
_add(
    "only silence makes a voter out",
    stories.the_third_answers_heartbeats_while_its_disk_hangs,
    GOES_ON,
    edited(partners, "review", " and not is_lagging", ""),
)
_add(
    "only lag makes a voter out",
    _RESTORED,
    "goes on without|go on without",
    edited(partners, "review", "SILENCE_SECONDS", "1e9"),
    replaced(RollCall, "hear_ticks", lambda *_: None),
)
_add("ticks are not remembered", _OLD_COPY, GOES_ON, replaced(RollCall, "hear_ticks", lambda *_: None))
_add(
    "a process ticks while it runs alone",
    _OLD_COPY,
    GOES_ON,
    edited(Attester, "run_saving", " and bool(self.roll_call.answered)", ""),
)
_add(
    "a missing record means that nobody is out",
    stories.the_record_of_who_is_out_is_lost_too,
    GOES_ON,
    replaced(NodePartners, "_distrust_all", lambda *_: None),
)
_add(
    "a voter stays out",
    stories.the_third_catches_up_before_another_zone_dies,
    OUTAGE,
    edited(partners, "review", "state.out = out", "state.out |= out"),
)
_add("a voter that is out is awaited", _RESTARTS, OUTAGE, edited(RollCall, "admits", " or silent <= replica.out", ""))
_add(
    "a partner that has lost data is awaited",
    _RESTORED,
    OUTAGE,
    edited(RollCall, "hear", "self.behind.add(peer)", "pass"),
)
_add(
    "a late founder has no doubt",
    stories.a_table_is_created_after_the_copy,
    GOES_ON,
    replaced(registry, "inherit_doubt", lambda *_: None),
)
_add(
    "only leaders tell who is out",
    stories.the_record_outlasts_leaders_that_step_down,
    "the record is cleared",
    edited(NodePartners, "_tell", "voters - out:", "voters - out if hosted.replica.leading else ():"),
)
_add(
    "an idle partition is not reviewed again",
    stories.an_idle_voter_was_slow_for_a_moment_before_another_zone_dies,
    OUTAGE,
    edited(NodePartners, "_review", ", *filter(None, map(replicas.get, self._out))", ""),
)
_add(
    "a replaced partner is awaited",
    stories.the_holder_gets_empty_disks,
    OUTAGE,
    replaced(roll_call, "go_on_without", lambda *_: []),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
