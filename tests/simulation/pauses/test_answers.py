"""No answer that asserts the current state is stale after a pause, and a mutant for each rule that ensures it."""

import asyncio
from functools import partial

import pytest

from tests.simulation.harness import linked_regions
from tests.simulation.harness.linked_regions import EAST, SOUTH, WEST
from tests.simulation.pauses import stories
from tests.simulation.pauses.questions import READS, WRITES
from tests.simulation.pauses.world import pause_of, run
from tests.simulation.regions.strong_steps import REGIONS, ids, make_strong, put
from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import CheapMutantTests
from trizone.autoadmin.consensus.confirmations import LeaderConfirmations
from trizone.autoadmin.executor import Control
from trizone.autoadmin.service import AutoAdmin
from trizone.replication.heartbeats import FollowerBeats, LeaderBeats
from trizone.replication.state import State
from trizone.storagenode.serving.grouped_reads import GroupedReads
from trizone.storagenode.serving.writes import WriteHandler

OF_READS = {each.__name__ for each in READS}
OF_WRITES = {each.__name__ for each in WRITES} - {"write_without_change"}  # that one has an entry in the log
CASES = {
    "reads": (partial(run, stories.reads), OF_READS),
    "writes": (partial(run, stories.writes), OF_WRITES),
    "a split": (partial(run, stories.items_after_a_split), OF_READS | {"failed_condition"}),
    "new members": (
        partial(run, stories.items_after_new_members, zones=(2, 2, 2), replace_after=3.0),
        OF_READS | {"failed_condition"},
    ),
    "a stream": (partial(run, stories.the_end_of_a_stream), {"end_of_stream"}),
    "a backup": (partial(run, stories.a_backup), {"backup"}),
    "the catalog": (partial(run, stories.the_catalog, auto_admins=3), {"description", "missing_table", "taken_name"}),
}
"""Each story, with the answers that are stale in it under leases."""


def check(case, **options):
    stale = CASES[case][0](**options)
    assert not stale, f"stale answers: {sorted(stale)}"


@pytest.mark.parametrize("case", CASES)
def test_a_paused_leader_gives_no_stale_answer(case):
    check(case)


@pytest.mark.extended
@pytest.mark.parametrize("case", CASES)
def test_forced_leases_give_stale_answers(case):
    """This also shows that each story can fail."""
    story, expected = CASES[case]
    assert story(consistent_reads="lease") == expected


@pytest.mark.extended
@pytest.mark.parametrize("case", ["reads", "the catalog"])
def test_forced_confirmations_do_not_trust_a_shared_machine(case):
    check(case, consistent_reads="confirm", machine_id="one")


def read_a_strong_table():
    async def story(regions):
        await make_strong(regions, WEST, SOUTH)
        assert not await put(regions, EAST, "a")
        assert await ids(regions, WEST) == "a"
        cluster = regions.clusters[WEST]
        leader = next(each for each in cluster.nodes if each.hosted_of(linked_regions.TABLE)[0].serving)
        async with pause_of(cluster, leader, *cluster.routers):
            await regions.call(EAST, "PutItem", Item={"id": {"S": "b"}})
            await asyncio.sleep(5)  # the region applies it under a new leader
        assert await ids(regions, WEST) == "ab", "stale answers: a strong table's scan"

    linked_regions.run(story, *REGIONS)


@pytest.mark.extended
def test_a_strong_table_is_current_after_a_pause():
    read_a_strong_table()


STALE = "stale answers"
CONFIRMED_AT_ONCE = replaced(State, "is_confirmed", lambda _self, _ticket: True)
TICKET_OF_THE_ANSWER = edited(
    LeaderBeats, "answered", "self._record_ticket(ticket,", "self._record_ticket(self._tickets.last,"
)
ANY_MACHINE = edited(FollowerBeats, "receive", "beat.clock == self._clock != NO_CLOCK", "True")
FROM_THE_CATALOG = partial(check, "the catalog")

MUTANTS = Mutants()
MUTANTS.add("read without a confirmation", partial(check, "reads"), STALE, CONFIRMED_AT_ONCE)
MUTANTS.add("read a strong table without a confirmation", read_a_strong_table, STALE, CONFIRMED_AT_ONCE)
MUTANTS.add("count a heartbeat that left before the request", partial(check, "reads"), STALE, TICKET_OF_THE_ANSWER)
MUTANTS.add(
    "count the commit of an entry from before the request",
    partial(check, "reads"),
    STALE,
    edited(State, "is_confirmed", "self.commit > ticket.position", "self.commit >= ticket.position"),
)
MUTANTS.add(
    "count an answer that does not follow",
    partial(check, "reads"),
    STALE,
    edited(LeaderBeats, "confirmed_ticket", "0 if partition in self._ticket_refused else ", ""),
)
MUTANTS.add(
    "read a group of keys without a confirmation",
    partial(check, "reads"),
    STALE,
    edited(GroupedReads, "_takes_ticket", "tickets[hosted] = ", ""),
)
MUTANTS.add(
    "fail a condition without a confirmation",
    partial(check, "writes"),
    f"{STALE}.*failed_condition",
    edited(WriteHandler, "write", "answer = ConfirmedWrite(self._confirmations, hosted, responder)", "pass"),
)
MUTANTS.add("promise a lease to another machine", partial(check, "reads"), STALE, ANY_MACHINE)
MUTANTS.add("promise auto-admin a lease on another machine", FROM_THE_CATALOG, STALE, ANY_MACHINE)
MUTANTS.add("count a heartbeat of auto-admin that left before", FROM_THE_CATALOG, STALE, TICKET_OF_THE_ANSWER)
MUTANTS.add(
    "let auto-admin's contact with a majority suffice",
    FROM_THE_CATALOG,
    STALE,
    edited(LeaderConfirmations, "confirm", "core.may_read(now)", "True"),
)
MUTANTS.add(
    "refresh a catalog without a confirmation",
    FROM_THE_CATALOG,
    f"{STALE}.*missing_table",
    edited(AutoAdmin, "_refresh", " or not await self._member.confirm()", ""),
)
MUTANTS.add(
    "refuse a change of the catalog without a confirmation",
    FROM_THE_CATALOG,
    f"{STALE}.*taken_name",
    edited(Control, "_change", "await self.confirm()\n        raise", "raise"),
)


@pytest.mark.extended
class TestMutants(CheapMutantTests):
    mutants = MUTANTS
