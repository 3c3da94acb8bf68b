"""Tests the two defences against a voter that has lost flushed data, such as after its disk was restored.

In the *roll call*, messages carry their sender's count of flushes. A peer (the attester) remembers the count, so a
lower one proves a loss. To cover losses that no peer can prove, a restarted replica marks its votes as *doubtful* for a
while. Such votes count only in a unanimous election.
"""

from random import Random

import pytest

from trizone.replication.effects import HardState
from trizone.replication.election import Doubt
from trizone.replication.log import LogSummary
from trizone.replication.membership import Membership
from trizone.replication.messages import Append, Entry, HandOver, VoteReply, VoteRequest
from trizone.replication.replica import Replica
from trizone.replication.roll_call import RUN_BITS, RollCall
from trizone.replication.timing import Timing

OWN, ATTESTER = 1, 2


def started(incarnation, flushes, random_bits=0):
    """Return the roll call of a process that has just started. `random_bits` is the random part of its run's id."""
    return RollCall(incarnation << RUN_BITS | random_bits, flushes, {}, lambda _: None)


def exchange(own, attester):
    """Send a message to the attester and one back. Return whether the attester accepted the first."""
    is_accepted = attester.hear(OWN, own.flush_counts(ATTESTER))
    own.hear(ATTESTER, attester.flush_counts(OWN))
    return is_accepted


@pytest.mark.parametrize(
    ("incarnation", "at_start", "now", "is_lost"),
    [(6, 10, 10, False), (6, 12, 12, False), (6, 9, 9, True), (6, 9, 99, True), (5, 9, 99, True), (4, 10, 10, True)],
)
def test_a_restart_with_fewer_flushes_or_an_older_incarnation_proves_a_loss(incarnation, at_start, now, is_lost):
    attester = started(1, 0)
    own = started(incarnation, at_start, random_bits=1)
    exchange(started(5, 10), attester)
    own.flushes = now
    assert exchange(own, attester) is not is_lost
    assert own.admits(restarted()) is not is_lost


def test_a_running_process_detects_that_its_flush_count_went_back():
    attester = started(1, 0)
    own = started(1, 0)
    own.flushes = 7
    exchange(own, attester)
    own.flushes = 6
    exchange(own, attester)
    assert own.has_forgotten


def test_a_late_acknowledgement_of_a_forgotten_flush_does_not_count():
    attester = started(1, 0)
    before = started(1, 3)
    before.flushes = 8
    exchange(started(2, 5), attester)
    assert not attester.hear(OWN, before.flush_counts())


def test_only_an_answer_to_this_run_from_every_voter_ends_the_wait():
    attester = started(1, 0)
    own = started(2, 0)
    own.is_waiting = True
    own.hear(ATTESTER, attester.flush_counts(OWN))
    assert not own.admits(restarted(), lambda _: ATTESTER)
    exchange(own, attester)
    assert (own.admits(restarted(), lambda _: ATTESTER), own.admits(restarted())) == (True, False)


@pytest.mark.parametrize("seed", range(20))
def test_restarts_and_late_messages_never_prove_a_loss(seed):
    random = Random(seed)
    calls = [started(1, 0), started(1, 0)]
    sent = []
    for step in range(2, 300):
        own = random.randrange(2)
        calls[own].flushes += random.randrange(2)
        if random.random() < 0.1:
            calls[own] = RollCall(step << RUN_BITS, calls[own].flushes, calls[own].heard, pytest.fail)
        sent.append((own, calls[own].flush_counts(1 - own)))
        sender, counts = random.choice(sent[-20:])
        calls[1 - sender].hear(sender, counts)
    assert calls[0].hear(1, calls[1].flush_counts(0))


def restarted(doubt_seconds=4.0):
    """Return replica 1 of three after a restart, with two applied entries of epoch 1."""
    return Replica(
        replica=1,
        membership=Membership((1, 2, 3)),
        timing=Timing(),
        random=Random(1),
        hard_state=HardState(1, 2),
        log=LogSummary(2, ((1, 1),)),
        applied=2,
        now=0.0,
        doubt=Doubt(holds=bool(doubt_seconds), wait_s=doubt_seconds),
    )


def votes_doubtfully(replica, now):
    """Request the replica's vote, and return whether it is marked as doubtful."""
    (reply,) = replica.step(VoteRequest(3, 1, replica.epoch + 1, 99, 99), now).send_after_flush
    return reply.doubtful


@pytest.mark.parametrize("own_doubt", [True, False])
def test_a_doubtful_vote_counts_only_if_all_agree(own_doubt):
    replica = restarted(doubt_seconds=4.0 if own_doubt else 0.0)
    roles = []
    replica.elections.start_election(1.0)
    for pre in (True, False):
        for voter in (2, 3):
            replica.step(VoteReply(voter, 1, 2, True, pre, doubtful=not own_doubt), 1.0)
            roles.append(replica.role)
    assert roles == ["follower", "candidate", "candidate", "leader"]


def test_a_hand_over_needs_only_a_majority():
    replica = restarted()
    replica.step(Append(2, 1, 2, 2, 1, (), 2), 1.0)
    replica.step(HandOver(2, 1, 2), 1.0)
    replica.step(VoteReply(2, 1, 3, True), 1.0)
    assert replica.role == "leader"


def test_the_period_of_doubt_starts_at_the_first_vote():
    replica = restarted()
    assert [votes_doubtfully(replica, now) for now in (100.0, 103.9, 104.0)] == [True, True, False]


@pytest.mark.parametrize(("commit", "stays"), [(2, True), (3, False), (4, True)])
def test_doubt_ends_once_the_replica_has_caught_up_with_a_commit_of_the_leaders_epoch(commit, stays):
    replica = restarted()
    replica.step(Append(2, 1, 2, 2, 1, (Entry(2, 3, b""),), commit), 1.0)
    assert votes_doubtfully(replica, 1.0) is stays


@pytest.mark.parametrize("append", [Append(2, 1, 2, 2, 2, (), 2), Append(2, 1, 2, 1, 1, (Entry(2, 2, b""),), 2)])
def test_an_append_that_contradicts_a_committed_entry_is_not_acknowledged(append):
    replica = restarted()
    assert replica.step(append, 1.0).send_after_flush == ()
    assert replica.is_contradicted
