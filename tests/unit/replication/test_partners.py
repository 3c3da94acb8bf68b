"""A leader records which voter is out, and a restarted replica elects nobody together with such a voter alone."""

from random import Random

import pytest

from trizone.replication import partners
from trizone.replication.effects import HardState
from trizone.replication.election import Doubt
from trizone.replication.lease import NEVER, NoContact
from trizone.replication.log import LogSummary
from trizone.replication.membership import Membership
from trizone.replication.messages import Append, AppendReply, VoteReply, VoteRequest
from trizone.replication.replica import Replica
from trizone.replication.roll_call import RUN_BITS, RollCall
from trizone.replication.timing import Timing

PARTNER, THIRD = 2, 3


class Beats(NoContact):
    def __init__(self):
        self.answers = {}

    def confirmed_at(self, peer, _epoch):
        return self.answers.get(peer, NEVER)


def replica(*out, doubt=None):
    return Replica(
        replica=1,
        membership=Membership((1, PARTNER, THIRD)),
        timing=Timing(),
        random=Random(1),
        hard_state=HardState(1, 2),
        log=LogSummary(2, ((1, 1),)),
        applied=2,
        now=0.0,
        contact=Beats(),
        doubt=doubt,
        out=frozenset(out),
    )


def restarted(*out):
    return replica(*out, doubt=Doubt(holds=True, wait_s=4.0))


def is_elected(candidate, *voters, now=0.0):
    candidate.elections.start_election(now)
    epoch = candidate.epoch + 1
    for pre in (True, False):
        for voter in voters:
            candidate.step(VoteReply(voter, 1, epoch, True, pre), now)
    return candidate.role == "leader"


def leader(*out):
    """Return a leader whose partner has its first entry."""
    leading = replica(*out)
    assert is_elected(leading, PARTNER)
    acknowledge(leading, PARTNER)
    leading.applied_to(leading.commit)
    leading.tick(1.0)
    return leading


def acknowledge(leading, *voters):
    leading.flushed(leading.last_position, leading.epoch)
    for voter in voters:
        leading.step(AppendReply(voter, 1, leading.epoch, True, leading.last_position), 0.0)


def reviewed(leading, partner_at, third_at):
    leading.contact.answers = {PARTNER: partner_at, THIRD: third_at}
    partners.review(leading)
    return leading.out


@pytest.mark.parametrize(
    ("partner_at", "third_at", "out"), [(9.0, 8.1, set()), (9.0, 7.9, {THIRD}), (0.9, NEVER, set()), (1.1, NEVER, {3})]
)
def test_a_voter_is_out_once_the_other_has_answered_for_a_second_without_it(partner_at, third_at, out):
    assert reviewed(leader(), partner_at, third_at) == out


def test_a_voter_that_answers_but_lags_for_two_reviews_is_out_until_it_has_caught_up():
    leading = leader()
    assert [reviewed(leading, 9.0, 9.0) for _ in range(4)] == [set(), set(), {THIRD}, {THIRD}]
    acknowledge(leading, THIRD)
    assert reviewed(leading, 9.0, 9.0) == set()


def test_a_voter_that_trails_a_busy_leader_is_not_out():
    leading = leader()
    for _ in range(5):
        acknowledge(leading, THIRD)
        leading.propose([b"write"], 1.0)
        acknowledge(leading, PARTNER)
        assert reviewed(leading, 9.0, 9.0) == set()


def test_the_partners_silence_does_not_hide_who_was_out_first():
    leading = leader(THIRD)
    assert reviewed(leading, 5.0, 9.0) == {THIRD}
    acknowledge(leading, THIRD)
    assert reviewed(leading, 5.0, 9.0) == {PARTNER}


@pytest.mark.parametrize(
    ("sender", "told", "out"), [(PARTNER, [THIRD], {THIRD}), (PARTNER, [1], set()), (3, [2], set())]
)
def test_a_follower_adopts_only_what_its_leader_says_of_the_other_voter(sender, told, out):
    follower = replica()
    follower.step(Append(PARTNER, 1, 1, 2, 1, (), 2), 0.0)
    partners.adopt(follower, sender, told)
    assert follower.out == out


@pytest.mark.parametrize(
    ("out", "voters", "wins_at_once", "wins_later"),
    [
        ((THIRD,), (PARTNER,), True, True),
        ((THIRD,), (THIRD,), False, False),
        ((THIRD,), (THIRD, PARTNER), True, True),
        ((), (THIRD,), False, True),
        ((99,), (THIRD,), False, True),
        ((PARTNER, THIRD), (PARTNER,), False, False),
        ((PARTNER, THIRD), (PARTNER, THIRD), True, True),
    ],
)
def test_a_restarted_candidate_needs_its_partner(out, voters, wins_at_once, wins_later):
    candidate = restarted(*out)
    assert is_elected(candidate, *voters) is wins_at_once
    assert (wins_at_once or is_elected(candidate, *voters, now=1e6)) is wins_later


@pytest.mark.parametrize("now", [0.0, 1e6])
@pytest.mark.parametrize(("candidate", "is_doubtful"), [(PARTNER, False), (THIRD, True)])
def test_a_restarted_voter_doubts_only_a_candidate_that_was_out(candidate, is_doubtful, now):
    (reply,) = restarted(THIRD).step(VoteRequest(candidate, 1, 2, 99, 99), now).send_after_flush
    assert (reply.granted, reply.doubtful) == (True, is_doubtful)


@pytest.mark.parametrize(
    ("out", "last_position", "voter_is_out", "is_doubtful"),
    [((THIRD,), 3, True, False), ((THIRD,), 2, True, True), ((THIRD,), 3, False, True), ((2, THIRD), 3, True, True)],
)
def test_of_two_records_the_one_with_the_longer_log_holds(out, last_position, voter_is_out, is_doubtful):
    request = VoteRequest(THIRD, 1, 2, last_position, 1, voter_is_out=voter_is_out)
    (reply,) = restarted(*out).step(request, 0.0).send_after_flush
    assert (reply.granted, reply.doubtful) == (True, is_doubtful)


def test_it_names_whom_it_awaits_until_a_leader_has_confirmed_its_log():
    waiting = restarted(THIRD)
    assert (partners.awaited(waiting, 9.0), partners.awaited(restarted(), 9.0)) == ({PARTNER}, set())
    waiting.step(Append(PARTNER, 1, 1, 2, 1, (), 2), 9.0)
    assert partners.awaited(waiting, 99.0) == set()


@pytest.mark.parametrize(("stored_ticks", "is_old"), [(7, False), (8, False), (6, True)])
def test_a_disk_with_fewer_ticks_than_a_peer_knows_waits_for_all_voters(stored_ticks, is_old):
    before, after, peer = (RollCall(start << RUN_BITS, 0, {}, pytest.fail) for start in (1, 2, 1))
    before.ticks, after.ticks, voter = 7, stored_ticks, restarted(THIRD)
    after.on_old_copy = lambda: partners.distrust_all(voter)
    peer.hear_ticks(1, before.flush_counts())
    assert peer.hear(1, after.flush_counts(PARTNER))
    assert after.hear(PARTNER, peer.flush_counts(1))
    assert after.admits(voter) is not is_old
    assert after.ticks >= 7
