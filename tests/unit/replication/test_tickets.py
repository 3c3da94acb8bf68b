"""Which replies confirm a ticket, and to whom a voter promises a lease."""

from random import Random

import pytest

from trizone.replication.heartbeats import Beat, FollowerBeats, LeaderBeats
from trizone.replication.lease import ANY_CLOCK, NEVER, NO_CLOCK
from trizone.replication.tickets import TicketCounter
from trizone.replication.timing import Timing

TIMING = Timing()


class Pair:
    """A leader's node and a follower's node, after one answered beat for `partitions` in epoch 1."""

    def __init__(self, partitions=(7,), clocks=(NO_CLOCK, NO_CLOCK)):
        self.tickets = TicketCounter()
        self.leader = LeaderBeats(0, TIMING, clocks[0], self.tickets)
        self.follower = FollowerBeats(TIMING, Random(1), clocks[1])
        self.followed = set(partitions)
        self.look_ups = 0
        for partition in partitions:
            self.leader.enrol(partition, 1)
        self.beat()

    def follows(self, partition, _epoch):
        self.look_ups += 1
        return partition in self.followed

    def beat(self):
        self.leader.answered(self.follower.receive(self.leader.beat(1.0), 1.0, self.follows).reply, 1.0)

    def reply(self):
        return self.follower.confirm(self.leader.confirm_request(), self.follows)

    def take(self):
        return self.tickets.take(1, 0).number


def test_a_reply_confirms_only_the_tickets_before_its_request():
    pair = Pair()
    first = pair.take()
    assert 0 < pair.leader.confirmed_ticket(7, 1) < first
    reply, second = pair.reply(), pair.take()
    pair.leader.confirmed(reply)
    assert pair.leader.confirmed_ticket(7, 1) == first
    pair.beat()
    pair.leader.confirmed(reply)  # a late duplicate
    assert pair.leader.confirmed_ticket(7, 1) == second
    assert not pair.leader.confirmed_ticket(7, 2)


def test_a_confirmation_looks_only_at_replicas_that_have_changed_since_the_beat():
    pair = Pair(range(1000))
    pair.followed.remove(7)
    pair.follower.left(7)
    ticket, pair.look_ups = pair.take(), 0
    pair.leader.confirmed(pair.reply())
    assert [pair.leader.confirmed_ticket(each, 1) for each in (7, 8)] == [0, ticket]
    assert pair.look_ups == 1


def test_a_pair_that_no_answered_beat_has_listed_is_not_confirmed():
    pair = Pair()
    pair.leader.enrol(7, 2)
    pair.take()
    pair.leader.confirmed(pair.reply())
    assert not pair.leader.confirmed_ticket(7, 2)


def test_a_restarted_follower_confirms_nothing_before_a_beat():
    pair = Pair()
    pair.follower = FollowerBeats(TIMING, Random(1), NO_CLOCK)
    assert pair.reply() is None


def test_a_restarted_leader_ignores_the_reply_to_its_former_life():
    pair = Pair()
    pair.take()
    restarted = LeaderBeats(1 << 32)
    restarted.confirmed(pair.reply())
    assert not restarted.answered_ticket


@pytest.mark.parametrize(
    ("clocks", "promises"),
    [
        (("one", "one"), True),
        ((ANY_CLOCK, ANY_CLOCK), True),
        (("one", "other"), False),
        ((NO_CLOCK, NO_CLOCK), False),
        ((ANY_CLOCK, NO_CLOCK), False),
        (("one", ANY_CLOCK), False),
    ],
)
def test_a_lease_is_promised_and_used_only_between_equal_clocks(clocks, promises):
    pair = Pair(clocks=clocks)
    assert pair.leader.shares_clock == promises
    assert pair.follower.promised_at(7) == (1.0 if promises else NEVER)


def test_a_leader_that_names_no_clock_is_always_promised_a_lease():
    pair = Pair()
    beat = pair.leader.beat(2.0)
    pair.follower.receive(Beat(beat.sequence, beat.enrolled, b""), 2.0, pair.follows)
    assert pair.follower.promised_at(7) == 2.0
