"""Tests how a node with many partitions paces their elections.

`ElectionWindow` limits the elections that run at once. `Lateness` extends election timeouts while votes or timers are
late. `Deadlines` keeps the next deadline of each partition.
"""

from math import inf

import pytest

from trizone.replication.node.deadlines import Deadlines
from trizone.replication.node.pacing import ELECTIONS_AT_ONCE, ElectionWindow, Lateness
from trizone.replication.timing import Timing

TIMING = Timing()


def full_window():
    """Return a window whose slots for the nodes a, b and c are all taken, with twice as many elections waiting."""
    window = ElectionWindow()
    for partition in range(3 * ELECTIONS_AT_ONCE):
        window.enqueue(partition, "abc")
    assert window.admit(0.0) == list(range(ELECTIONS_AT_ONCE))
    return window


def test_an_election_starts_when_another_ends():
    window = full_window()
    window.remove(ELECTIONS_AT_ONCE)  # a waiting one frees no slot
    assert window.admit(0.1) == []
    window.remove(5)
    assert window.admit(0.1) == [ELECTIONS_AT_ONCE + 1]


def test_a_retry_waits_behind_the_others():
    window = full_window()
    window.enqueue(0, "abc")
    assert window.admit(0.1) == [ELECTIONS_AT_ONCE]


def test_elections_that_never_end_give_up_their_slots():
    window = full_window()
    window.expire(0.0)
    assert window.admit(1.0) == []
    window.expire(0.1)
    assert len(window.admit(1.0)) == ELECTIONS_AT_ONCE


def test_unreachable_nodes_do_not_hold_up_partitions_on_other_nodes():
    window = full_window()
    window.enqueue(9999, "ade")
    assert window.admit(0.1) == [9999]


def test_a_vote_in_a_very_long_candidacy_extends_nothing():
    lateness = Lateness(TIMING)
    lateness.votes_requested(1, 7, 0.0)
    lateness.votes_requested(1, 7, 1000.0)
    lateness.vote_received(1, 7, 1001.0)
    assert lateness.extension(1001.0) == 0


def late_by_a_second():
    """Return a `Lateness` that has seen one vote arrive a second after its request."""
    lateness = Lateness(TIMING)
    lateness.votes_requested(1, 7, 0.0)
    assert lateness.extension(0.9) == 0, "silence extends nothing"
    lateness.vote_received(1, 7, 1.0)
    assert lateness.extension(1.0) == 1.0
    return lateness


def test_the_extension_ends_with_a_prompt_vote_however_slow_the_other_voter_is():
    lateness = late_by_a_second()
    lateness.votes_requested(2, 7, 1.0)
    lateness.vote_received(2, 7, 1.01)
    lateness.vote_received(2, 7, 2.0)
    assert lateness.extension(2.0) == 0


def test_the_extension_ends_when_no_more_votes_are_late():
    assert late_by_a_second().extension(6.0) == 0


def test_a_vote_from_before_a_long_outage_extends_nothing():
    lateness = Lateness(TIMING)
    lateness.votes_requested(1, 7, 0.0)
    lateness.vote_received(1, 7, 60.0)
    assert lateness.extension(60.0) == 0


@pytest.mark.parametrize(("late_by", "extension"), [(-0.01, 0), (0.05, 0), (1.5, 1.5), (3600, 3600)])
def test_a_stall_is_discounted_for_one_election_timeout(late_by, extension):
    lateness = Lateness(TIMING)
    lateness.timer_fired(late_by, 5000.0)
    assert lateness.extension(5000.0) == extension
    assert lateness.extension(5000.01 + TIMING.election_min) == 0


def test_only_the_last_deadline_of_a_partition_counts():
    deadlines = Deadlines()
    for partition, at in [(1, 1.0), (2, 2.0), (3, 3.0), (4, 4.0), (1, 9.0), (2, None), (3, 8.0), (3, 3.0)]:
        deadlines.set(partition, at)
    assert deadlines.pop_due(8.5, 1) == [3]
    assert deadlines.pop_due(8.5, 10) == [4]
    assert deadlines.pop_due(9.0, 10) == [1]
    assert deadlines.earliest() == inf
