"""Tests one `Replica` in the cases that `test_transcripts.py` cannot show: disk reads, memory, leases and misuse.

A replica does no I/O: each call returns effects, which the fake `Member` around it queues in `perform`. The tests play
the other replicas. Every message begins with its sender, its receiver and its epoch (Raft's term).
"""

from collections.abc import Callable
from random import Random

import pytest

from tests.support.fakes.replication_member import Disk, Member
from tests.unit.replication.leaders import THREE, TIMING, acknowledge, entries, leading, member
from trizone.replication.effects import NOTHING, Fetch, HardState
from trizone.replication.lease import NEVER
from trizone.replication.log import ENTRY_OVERHEAD, LogSummary
from trizone.replication.membership import Membership
from trizone.replication.messages import Append, AppendReply, Entry, HandOver, VoteReply, VoteRequest
from trizone.replication.replica import Replica
from trizone.replication.tickets import TicketCounter


class FakeContact:
    """A replica's view of its node's heartbeats, with times that the test sets. `told` records changes of leader."""

    def __init__(self) -> None:
        self.answered = NEVER
        self.has_one_clock = True
        self.tickets: dict[int, int] = {}
        self.confirmed: dict[int, float] = {}
        self.told: list[tuple[int, int, bool]] = []

    def answered_at(self) -> float:
        """Return when this node last answered a leader's heartbeat."""
        return self.answered

    def confirmed_at(self, peer: int, epoch: int) -> float:
        """Return when the last heartbeat that the peer confirmed was sent."""
        assert epoch > 0
        return self.confirmed.get(peer, NEVER)

    def promised_at(self) -> float:
        """Return when this node last promised a lease."""
        return self.answered if self.has_one_clock else NEVER

    def confirmed_ticket(self, peer: int, epoch: int) -> int:
        """Return the number of the last ticket that the peer confirmed."""
        assert epoch > 0
        return self.tickets.get(peer, 0)

    def shares_clock(self, peer: int) -> bool:
        """Return whether the peer runs on this replica's clock."""
        assert peer > 0
        return self.has_one_clock

    def changed(self, epoch: int, leader: int, leads: bool, now: float) -> None:
        """Record a change of epoch or leader."""
        assert now >= 0
        self.told.append((epoch, leader, leads))

    def members_changed(self, membership: Membership, epoch: int) -> None:
        """Ignore the change."""


def test_a_single_voter_leads_at_once() -> None:
    """It asks nobody, commits on its own flush, and its lease never ends."""
    node = Member(1, Membership((1,)), TIMING)
    node.perform(node.replica.elections.start_election(0.0))
    assert (node.replica.role, node.replica.epoch, node.outbox) == ("leader", 1, [])
    assert node.replica.commit == 0
    node.settle()
    node.perform(node.replica.tick(1.0))
    assert node.replica.may_write()
    assert node.replica.may_read(1e6)
    assert node.replica.elections.check_quorum(1e6) is NOTHING
    node.perform(node.replica.propose([b"a", b"b"], 2.0))
    assert node.replica.commit == 1
    node.settle()
    assert node.replica.commit == 3
    assert [entry.payload for entry in node.disk.entries] == [b"", b"a", b"b"]


def test_a_peer_far_behind_is_fed_from_the_log() -> None:
    """A leader that restarted has nothing in memory: it asks for a read, and sends nothing else meanwhile."""
    disk = Disk(HardState(1, 2), list(entries(1, 9)), applied=9)
    node = leading(disk)
    node.perform(node.replica.step(AppendReply(3, 1, 2, False, 4, 1), 1.0))
    assert node.woken.count(3) == 1
    fetch = node.replica.sending.append_for(3, 500)
    assert fetch == Fetch(3, 5, 500)
    assert not node.replica.has_append_for(3)
    assert node.replica.sending.append_for(3, 500) is None
    made = node.replica.sending.fetched(3, entries(5, 7))
    assert isinstance(made, Append)
    assert (made.previous_position, made.previous_epoch, made.entries) == (4, 1, entries(5, 7))


@pytest.mark.parametrize(
    "read", [(), entries(6, 7), entries(5, 7, epoch=9)], ids=["nothing", "another place", "another epoch"]
)
def test_a_log_read_with_the_wrong_entries_is_dropped_and_retried(read: tuple[Entry, ...]) -> None:
    node = leading(Disk(HardState(1, 2), list(entries(1, 9)), applied=9))
    node.perform(node.replica.step(AppendReply(3, 1, 2, False, 4, 1), 1.0))
    node.replica.sending.append_for(3, 500)
    assert node.replica.sending.fetched(3, read) is None
    assert node.replica.sending.append_for(3, 500) == Fetch(3, 5, 500)


def test_match_of_is_known_only_to_a_leader_and_only_for_its_peers() -> None:
    """Log trimming calls it for every member of the partition, including the leader."""
    node = leading()
    assert [node.replica.match_of(replica) for replica in (1, 2, 3)] == [None, node.replica.last_position, 0]
    node.perform(node.replica.elections.step_down(1.0))
    assert node.replica.match_of(2) is None


def test_a_log_read_is_dropped_if_the_connection_or_the_leadership_ended_meanwhile() -> None:
    node = leading(Disk(HardState(1, 2), list(entries(1, 9)), applied=9))
    node.perform(node.replica.step(AppendReply(3, 1, 2, False, 4, 1), 1.0))
    node.replica.sending.append_for(3, 500)
    node.replica.sending.lane_broken(3)
    assert node.replica.sending.fetched(3, entries(5, 7)) is None
    node.perform(node.replica.elections.step_down(1.0))
    assert node.replica.sending.fetched(3, entries(5, 7)) is None


def test_a_peer_that_needs_trimmed_entries_is_probed_at_the_start_of_the_log() -> None:
    """If it refuses, it needs a snapshot, and is sent nothing until the next probe."""
    replica = Replica(
        replica=1,
        membership=THREE,
        timing=TIMING,
        random=Random(1),
        hard_state=HardState(4, 0),
        log=LogSummary(last_position=20, spans=((3, 9), (4, 15)), first_position=10),
        applied=20,
        now=0.0,
    )
    replica.elections.start_election(0.0)
    replica.step(VoteReply(2, 1, 5, True, pre=True), 0.0)
    replica.step(VoteReply(2, 1, 5, True), 0.0)
    replica.sending.append_for(3, 500)
    replica.step(AppendReply(3, 1, 5, False, 3, 1), 0.0)
    lowest = Append(1, 3, 5, 9, 3, (), 20, lowest=True, membership=THREE)
    assert replica.sending.append_for(3, 500) == lowest
    assert not replica.has_append_for(3)
    replica.step(AppendReply(3, 1, 5, False, 3, 1), 0.0)
    assert replica.sending.installing_peers == (3,)
    assert not replica.has_append_for(3)
    assert replica.sending.append_for(3, 500) is None
    assert replica.sending.probe_installing().wake_peers == (3,)
    assert replica.sending.append_for(3, 500) == lowest
    replica.step(AppendReply(3, 1, 5, True, 12), 0.0)
    assert not replica.sending.installing_peers
    assert replica.sending.append_for(3, 500) == Fetch(3, 13, 500)
    replica.sending.append_for(2, 500)
    replica.step(AppendReply(2, 1, 5, False, 9, 3), 0.0)
    assert replica.sending.append_for(2, 500) == Fetch(2, 10, 500)


def test_a_restarted_follower_reads_what_it_has_to_apply() -> None:
    """It loads older entries from disk, in batches whose size the caller chooses, and takes newer ones from memory."""
    node = member(Disk(HardState(1, 2), list(entries(1, 6)), applied=2))
    node.perform(node.replica.step(Append(2, 1, 1, 6, 1, entries(7, 8), 8), 0.0))
    assert node.loading == (3, 6)
    node.load(3)
    assert node.loading is None
    assert [entry.position for entry in node.apply()] == [3, 4, 5]
    assert node.loading == (6, 6)
    node.load(0)
    assert node.loading == (6, 6), "a failed read is asked for again"
    node.load(9)
    assert [entry.position for entry in node.to_apply] == [6]
    node.flush()
    assert [entry.position for entry in node.apply()] == [6, 7, 8]


def test_entries_passed_in_by_recovery_are_applied_without_a_disk_read() -> None:
    replica = Replica(
        replica=1,
        membership=THREE,
        timing=TIMING,
        random=Random(1),
        hard_state=HardState(1, 2),
        log=LogSummary(6, ((1, 1),), 1, entries(3, 6)),
        applied=2,
        now=0.0,
    )
    effects = replica.step(Append(2, 1, 1, 6, 1, (), 5), 0.0)
    assert effects.load is None
    assert effects.apply == entries(3, 5)


def test_memory_is_bounded_for_a_dead_peer() -> None:
    """Applied entries are evicted although replica 3 lacks them. The ten that fit stay in memory."""
    size = 100 + ENTRY_OVERHEAD
    node = leading(memory_bytes=10 * size)
    for _ in range(40):
        node.perform(node.replica.propose([bytes(100)], 1.0))
        node.settle()
        acknowledge(node, 2)
        node.settle()
    assert node.replica.applied == 41
    made = node.replica.sending.append_for(3, 1 << 20)
    assert isinstance(made, Fetch)
    last = node.replica.last_position
    node.replica.sending.fetched(3, ())
    node.perform(node.replica.step(AppendReply(3, 1, 1, True, last - 10), 1.0))
    made = node.replica.sending.append_for(3, 1 << 20)
    assert isinstance(made, Append)
    assert len(made.entries) == 10


def test_lease_counts_the_leader_itself() -> None:
    """One of two peers is enough; the lease ends `lease` after the sending of its beat."""
    contact = FakeContact()
    node = leading(contact=contact)
    assert not node.replica.may_read(1.0)
    contact.confirmed[3] = 1.0
    assert node.replica.may_read(1.0 + TIMING.lease - 0.001)
    assert not node.replica.may_read(1.0 + TIMING.lease)
    contact.confirmed[2] = 1.5
    assert node.replica.may_read(1.0 + TIMING.lease)


def test_without_a_shared_clock_a_read_needs_one_peers_confirmation() -> None:
    contact = FakeContact()
    contact.has_one_clock = False
    replica = leading(contact=contact).replica
    contact.confirmed[3] = 1.0
    assert replica.may_begin_read(1.0)
    assert not replica.may_read(1.0)
    ticket = TicketCounter().take(replica.epoch, replica.last_position)
    contact.tickets = {2: ticket.number - 1, 3: ticket.number - 1}
    assert not replica.is_confirmed(ticket)
    assert replica.may_await(ticket, 1.0)
    assert not replica.may_await(ticket, 1.0 + TIMING.lease)
    contact.tickets[2] = ticket.number
    assert replica.is_confirmed(ticket)
    assert not replica.is_confirmed(ticket._replace(epoch=replica.epoch - 1))


@pytest.mark.parametrize(("restarted_at", "is_free"), [(0.0, True), (5.0 - TIMING.lease, False), (4.9, False)])
def test_a_voter_that_promised_nothing_is_free_of_leases_unless_it_has_restarted(restarted_at, is_free) -> None:
    contact = FakeContact()
    contact.answered, contact.has_one_clock = 5.0, False
    node = Member(1, THREE, TIMING, now=5.0, restarted_at=restarted_at, contact=contact)
    (vote,) = node.replica.step(VoteRequest(2, 1, 1, 0, 0), 5.0).send_after_flush
    assert vote.free_of_leases == is_free


def test_a_leader_steps_down_when_no_majority_answers() -> None:
    """It waits for one election timeout after the last confirmed heartbeat."""
    contact = FakeContact()
    node = leading(contact=contact)
    contact.confirmed[3] = 2.0
    assert node.replica.elections.check_quorum(2.0 + TIMING.election_min - 0.001) is NOTHING
    assert node.replica.elections.check_quorum(2.0 + TIMING.election_min + 0.001).role_changed
    assert (node.replica.role, node.replica.leader, node.replica.epoch) == ("follower", 0, 1)
    assert contact.told[-1] == (1, 0, False)


def test_a_vote_reports_the_time_left_on_the_old_lease() -> None:
    """The lease counts from the last heartbeat that the voter answered, or from its restart."""
    contact = FakeContact()
    contact.answered = 4.8
    node = member(contact=contact)
    effects = node.replica.step(VoteRequest(2, 1, 1, 0, 0), 5.0)
    (reply,) = effects.send_after_flush
    assert isinstance(reply, VoteReply)
    assert reply.lease_left == pytest.approx(4.8 + TIMING.lease - 5.0)
    assert effects.save == HardState(1, 2)
    again = node.replica.step(VoteRequest(2, 1, 1, 0, 0), 5.0)
    assert again.send_after_flush == (reply,)
    restarted = Member(1, THREE, TIMING, now=5.0, restarted_at=4.9)
    (reply,) = restarted.replica.step(VoteRequest(2, 1, 1, 0, 0), 5.0).send_after_flush
    assert isinstance(reply, VoteReply)
    assert reply.lease_left == pytest.approx(0.5)


def test_a_new_leader_waits_for_the_longest_old_lease() -> None:
    """The lease that the candidate itself granted counts, as well as those that the votes report."""
    contact = FakeContact()
    node = member(contact=contact)
    node.perform(node.replica.elections.start_election(5.0))
    contact.answered = 4.9
    node.perform(node.replica.step(VoteReply(2, 1, 1, True, pre=True), 5.0))
    node.perform(node.replica.step(VoteReply(2, 1, 1, True, lease_left=0.1), 5.1))
    assert node.replica.role == "leader"
    assert node.replica.deadline() == pytest.approx(4.9 + TIMING.lease + TIMING.drift_margin)


def test_a_hand_over_skips_the_pre_vote_for_one_epoch_only() -> None:
    """If the election that `HandOver` ordered fails, the retry is an ordinary one."""
    node = member()
    node.perform(node.replica.step(Append(2, 1, 3, 0, 0, (), 0), 0.0))
    assert node.replica.step(HandOver(2, 1, 2), 0.0) is NOTHING, "an order of another epoch"
    assert node.replica.step(HandOver(3, 1, 3), 0.0) is NOTHING, "an order of somebody else"
    requests = node.replica.step(HandOver(2, 1, 3), 0.0).send_after_flush
    assert [(r.epoch, r.ordered, r.pre) for r in requests if isinstance(r, VoteRequest)] == [(4, True, False)] * 2
    deadline = node.replica.deadline()
    assert deadline is not None
    retry = node.replica.tick(deadline).send_at_once
    assert [(r.epoch, r.ordered, r.pre) for r in retry if isinstance(r, VoteRequest)] == [(5, False, True)] * 2


def test_a_leader_delays_a_hand_over_until_old_leases_have_expired() -> None:
    """Its successor would not wait for those leases."""
    node = member()
    node.perform(node.replica.elections.start_election(0.0))
    node.perform(node.replica.step(VoteReply(2, 1, 1, True, pre=True), 0.0))
    node.perform(node.replica.step(VoteReply(2, 1, 1, True, lease_left=0.5), 0.0))
    acknowledge(node, 2)
    node.sent()
    node.perform(node.replica.elections.hand_over(2, 0.1))
    assert not any(isinstance(message, HandOver) for message in node.sent())
    node.perform(node.replica.tick(0.6))
    assert [type(message) for message in node.sent()] == [HandOver]
    assert not node.replica.may_write()


def test_a_message_for_another_replica_is_ignored() -> None:
    """Replica ids are never reused."""
    node = member()
    assert node.replica.step(VoteRequest(2, 3, 5, 0, 0), 0.0) is NOTHING
    assert node.replica.epoch == 0


def test_a_removed_replica_disturbs_no_leader() -> None:
    """A leader and its followers ignore the vote request of a non-member, unless a hand-over ordered it.

    A replica without a leader answers, because the sender may be a voter in a membership that it does not know yet.
    """
    node = leading()
    epoch = node.replica.epoch
    assert node.replica.step(VoteRequest(9, 1, epoch + 1, 99, epoch), 1.0) is NOTHING
    follower = member()
    follower.perform(follower.replica.step(Append(2, 1, 1, 0, 0, (), 0), 1.0))
    assert follower.replica.step(VoteRequest(9, 1, 2, 99, 1), 1.1) is NOTHING
    assert follower.replica.step(VoteRequest(9, 1, 2, 99, 1, ordered=True), 1.1).send_after_flush
    alone = member()
    assert alone.replica.step(VoteRequest(9, 1, 5, 0, 0), 0.0).send_after_flush == (VoteReply(1, 9, 5, True),)


def test_idle_replicas_want_no_tick() -> None:
    """A serving leader and a follower with a leader have no deadline; one without a leader has."""
    assert leading().replica.deadline() is None
    node = member()
    assert node.replica.deadline() is not None
    node.perform(node.replica.step(Append(2, 1, 1, 0, 0, (), 0), 0.0))
    assert node.replica.deadline() is None


MISUSES: list[tuple[Callable[[], Member], Callable[[Replica], object]]] = [
    (member, lambda replica: replica.propose([b"x"], 0.0)),
    (member, lambda replica: replica.elections.hand_over(2, 0.0)),
    (leading, lambda replica: replica.elections.hand_over(1, 0.0)),
    (member, lambda replica: replica.applied_to(5)),
    (leading, lambda replica: replica.step(Append(2, 1, 1, 0, 0, (), 0), 0.0)),
]


@pytest.mark.parametrize(("make", "misuse"), MISUSES)
def test_misuse_raises_an_assertion_error(make: Callable[[], Member], misuse: Callable[[Replica], object]) -> None:
    """These calls can only come from a bug in the caller or in a peer, so they must stop the node."""
    node = make()
    with pytest.raises(AssertionError):
        misuse(node.replica)


def test_a_follower_that_hears_its_leader_again_cancels_its_election() -> None:
    """The follower must also notify its contact again.

    The Append may be a late one from a dead leader, and heartbeats report each silence only once.
    """
    contact = FakeContact()
    follower = member(contact=contact)
    follower.perform(follower.replica.step(Append(2, 1, 1, 0, 0, entries(1, 1), 0), 0.0))
    contact.told.clear()
    follower.perform(follower.replica.elections.start_election(10.0))
    assert follower.replica.deadline() is not None
    follower.perform(follower.replica.step(Append(2, 1, 1, 1, 1, (), 0), 10.1))
    assert follower.replica.deadline() is None
    assert contact.told == [(1, 2, False)]
