"""The stamps that prove a loss of flushes, and the doubtful votes that cover what no stamp proves."""

from random import Random

import pytest

from trizone.replication.effects import HardState
from trizone.replication.log import LogSummary
from trizone.replication.membership import Membership
from trizone.replication.messages import Append, Entry, HandOver, VoteReply, VoteRequest
from trizone.replication.replica import Replica
from trizone.replication.roll_call import RUN_BITS, RollCall
from trizone.replication.timing import Timing

OWN, WITNESS = 1, 2


def started(incarnation, flushes, chance=0):
    return RollCall(incarnation << RUN_BITS | chance, flushes, {}, lambda _: None)


def exchange(own, witness):
    """Returns whether the witness has accepted the message."""
    is_accepted = witness.hear(OWN, own.stamp(WITNESS))
    own.hear(WITNESS, witness.stamp(OWN))
    return is_accepted


@pytest.mark.parametrize(
    ("incarnation", "at_start", "now", "is_lost"),
    [(6, 10, 10, False), (6, 12, 12, False), (6, 9, 9, True), (6, 9, 99, True), (5, 9, 99, True), (4, 10, 10, True)],
)
def test_a_start_is_compared_with_what_was_heard_before(incarnation, at_start, now, is_lost):
    witness, own = started(1, 0), started(incarnation, at_start, chance=1)
    exchange(started(5, 10), witness)
    own.flushes = now
    assert exchange(own, witness) is not is_lost
    assert own.admits([WITNESS]) is not is_lost


def test_a_process_that_resumes_with_its_older_memory_learns_of_it():
    witness, own = started(1, 0), started(1, 0)
    own.flushes = 7
    exchange(own, witness)
    own.flushes = 6
    exchange(own, witness)
    assert own.has_forgotten


def test_a_late_acknowledgement_of_a_forgotten_flush_does_not_count():
    witness, before = started(1, 0), started(1, 3)
    before.flushes = 8
    exchange(started(2, 5), witness)
    assert not witness.hear(OWN, before.stamp())


def test_only_an_answer_to_this_run_from_every_voter_ends_the_wait():
    witness, own = started(1, 0), started(2, 0)
    own.is_waiting = True
    own.hear(WITNESS, witness.stamp(OWN))
    assert not own.admits([WITNESS])
    exchange(own, witness)
    assert (own.admits([WITNESS]), own.admits([WITNESS, 3])) == (True, False)


@pytest.mark.parametrize("seed", range(20))
def test_restarts_and_late_messages_never_prove_a_loss(seed):
    random, calls, sent = Random(seed), [started(1, 0), started(1, 0)], []
    for step in range(2, 300):
        own = random.randrange(2)
        calls[own].flushes += random.randrange(2)
        if random.random() < 0.1:
            calls[own] = RollCall(step << RUN_BITS, calls[own].flushes, calls[own].heard, pytest.fail)
        sent.append((own, calls[own].stamp(1 - own)))
        sender, stamp = random.choice(sent[-20:])
        calls[1 - sender].hear(sender, stamp)
    assert calls[0].hear(1, calls[1].stamp(0))


def restarted(doubt_seconds=4.0):
    """Replica 1 of three, with two applied entries of epoch 1."""
    return Replica(
        replica=1,
        membership=Membership((1, 2, 3)),
        timing=Timing(),
        random=Random(1),
        hard_state=HardState(1, 2),
        log=LogSummary(2, ((1, 1),)),
        applied=2,
        now=0.0,
        doubt_seconds=doubt_seconds,
    )


def votes_doubtfully(replica, now):
    (reply,) = replica.step(VoteRequest(3, 1, replica.epoch + 1, 99, 99), now).send_after_flush
    return reply.doubtful


@pytest.mark.parametrize("own_doubt", [True, False])
def test_a_doubtful_vote_counts_only_if_all_agree(own_doubt):
    replica, roles = restarted(4.0 * own_doubt), []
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


def test_the_doubt_lasts_from_the_first_vote_on():
    replica = restarted()
    assert [votes_doubtfully(replica, now) for now in (100.0, 103.9, 104.0)] == [True, True, False]


@pytest.mark.parametrize(("commit", "stays"), [(2, True), (3, False), (4, True)])
def test_the_doubt_ends_with_all_that_the_leader_has_committed_in_its_epoch(commit, stays):
    replica = restarted()
    replica.step(Append(2, 1, 2, 2, 1, (Entry(2, 3, b""),), commit), 1.0)
    assert votes_doubtfully(replica, 1.0) is stays


@pytest.mark.parametrize("append", [Append(2, 1, 2, 2, 2, (), 2), Append(2, 1, 2, 1, 1, (Entry(2, 2, b""),), 2)])
def test_an_append_that_contradicts_a_committed_entry_is_not_acknowledged(append):
    replica = restarted()
    assert replica.step(append, 1.0).send_after_flush == ()
    assert replica.is_contradicted
