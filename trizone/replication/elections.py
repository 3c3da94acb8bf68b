"""Raft's leader election, for both the candidate and the voter: pre-votes, votes and leadership transfer.

An epoch is Raft's term, and a *hand-over* is a leadership transfer. An election is *ordered* if a hand-over started it;
its winner need not wait for the old leader's lease. A *log replica* votes but has no state, so if it wins, it hands
over to a *full* voter.

The host calls the methods that return `Effects`. Those that take an `EffectsBuilder` are steps of another call, such as
`Replica.step` or `Replica.tick`.

Replica id 0 means nobody, as a leader, a vote or a `successor` (the target of a hand-over). `state.leading` is set only
on a leader, and `state.ballot` only while votes or pre-votes are being collected. A vote is *doubtful* if the voter has
restarted and may have lost the end of its log; it then counts only in a unanimous election. Each vote also reports what
is left of the lease that the voter last confirmed, which the winner must wait out.
"""

from trizone.replication import transitions
from trizone.replication.effects import NOTHING, Effects, EffectsBuilder, HardState
from trizone.replication.election import Ballot
from trizone.replication.leadership import Leadership
from trizone.replication.lease import NEVER, is_free_of_leases, lease_left, serve_from
from trizone.replication.messages import FIRST_OF_EPOCH, Entry, HandOver, VoteReply, VoteRequest
from trizone.replication.state import State

STAND_BACK_TIMEOUTS = 3
SKIPPED_EPOCHS = (60, 160)
"""The range of the jump after an accepted loss. Three may add up, and archives take 500 for a forced recovery."""


class Elections:
    """The election rules of one replica."""

    def __init__(self, state: State) -> None:
        self._state = state

    @property
    def successors(self) -> tuple[int, ...]:
        """The possible hand-over targets: the full voters, of both sets if the membership is joint."""
        state = self._state
        return tuple(voter for voter in state.membership.replicas() if not state.membership.is_log_only(voter))

    def start_election(self, now: float) -> Effects:
        """Start an election with a pre-vote, unless this replica leads or has a live leader.

        A log replica without an election deadline only sets one, so that a full replica can win first.
        """
        state = self._state
        effects = EffectsBuilder()
        if state.leading is None and not state.hears_leader(now):
            if state.log_only and state.election_deadline is None:
                state.election_deadline = now + state.timing.election_max
            else:
                self.start_pre_vote(now, effects)
        return transitions.finish(state, effects)

    def lead_first_epoch(self, epoch: int, now: float) -> Effects:
        """Lead without an election, in a new group whose initial voters all start with a vote for it in `epoch`.

        No lease precedes that epoch. The caller ensures that the replica has not led it before a restart.
        """
        state = self._state
        effects = EffectsBuilder()
        if (state.epoch, state.vote) == (epoch, state.replica) and state.log.last_epoch < epoch and self.may_campaign():
            self._become_leader(Ballot(epoch, ordered=True), now, effects)
        return transitions.finish(state, effects)

    def leader_gone(self, epoch: int, now: float) -> Effects:
        """Forget the leader of `epoch`, whose node reports that it stepped down, and campaign soon."""
        state = self._state
        effects = EffectsBuilder()
        if state.follows(epoch):
            transitions.become_follower(state, 0, now, effects)
            timing = state.timing
            state.election_deadline = now + state.random.uniform(0.0, timing.election_max - timing.election_min)
        return transitions.finish(state, effects)

    def check_quorum(self, now: float, extension: float = 0.0) -> Effects:
        """Step down if no majority has answered for an election timeout plus `extension`. The beat timer calls it."""
        state = self._state
        if state.leading is not None and state.leading.has_lost_quorum(now, extension):
            return self.step_down(now)
        return NOTHING

    def step_down(self, now: float) -> Effects:
        """Give up leadership in this epoch, if held, and wait an election timeout before campaigning again."""
        state = self._state
        effects = EffectsBuilder()
        if state.leading is not None:
            transitions.become_follower(state, 0, now, effects)
        return transitions.finish(state, effects)

    def stand_back(self, now: float) -> Effects:
        """Step down, and let the others try several times before campaigning again.

        A leader that could not replicate has the longest log, so it would otherwise often win the next election.
        """
        state = self._state
        state.yields_until = now + STAND_BACK_TIMEOUTS * state.timing.election_max
        return self.step_down(now)

    def go_on_without_partner(self, now: float) -> Effects:
        """End the doubt, and leave behind the epochs that the absent voter may have won with forgotten votes."""
        self._state.doubt.end()
        return self.skip_forgotten_epochs(now)

    def skip_forgotten_epochs(self, now: float) -> Effects:
        """Leave behind the epochs in which a replica that has lost data may have voted."""
        return self.skip_epochs(self._state.random.randrange(*SKIPPED_EPOCHS), now)

    def skip_epochs(self, count: int, now: float) -> Effects:
        """Enter a much later epoch. If two leaders shared one, their different entries would pass for the same."""
        effects = EffectsBuilder()
        transitions.raise_epoch(self._state, self._state.epoch + count, now, effects)
        return transitions.finish(self._state, effects)

    def hand_over(self, to: int, now: float) -> Effects:
        """Stop serving for the rest of this epoch, and order `to` to campaign as soon as it has the whole log.

        Steps down if that has not led to a new leader after an election timeout.
        """
        state = self._state
        assert state.leading is not None, "only a leader hands over"
        assert to != state.replica, "hands over to another replica"
        assert to in self.successors, "hands over to a full voter"
        effects = EffectsBuilder()
        if not state.leading.successor:
            self._hand_over(state.leading, to, now, effects)
        return transitions.finish(state, effects)

    def step_pre_vote(self, request: VoteRequest, now: float, effects: EffectsBuilder) -> None:
        """Answer a pre-vote request, which changes no durable state."""
        state = self._state
        granted = (
            request.epoch > state.epoch
            and state.leading is None
            and not state.hears_leader(now)
            and self._is_up_to_date(request)
        )
        if granted:
            self._yield_to(request, now)
        epoch = request.epoch if granted else state.epoch
        doubtful = granted and self._doubts(request, now)
        effects.send_at_once.append(
            VoteReply(state.replica, request.sender, epoch, granted, pre=True, doubtful=doubtful)
        )

    def step_vote_request(self, request: VoteRequest, now: float, effects: EffectsBuilder) -> None:
        """Grant or refuse a vote. The reply waits for the flush."""
        state = self._state
        if self._is_disruptive(request, now):
            return
        if request.epoch > state.epoch:
            transitions.raise_epoch(state, request.epoch, now, effects)
        granted = (
            request.epoch == state.epoch
            and state.vote in (0, request.sender)
            and state.leader == 0
            and self._is_up_to_date(request)
        )
        if granted and not state.vote:
            state.vote = request.sender
            effects.save = HardState(state.epoch, state.vote)
            state.election_deadline = now + state.election_timeout()
        left = self._lease_left(now) if granted else 0.0
        doubtful = granted and self._doubts(request, now)
        is_free = granted and self._is_free_of_leases(now)
        effects.send_after_flush.append(
            VoteReply(
                state.replica,
                request.sender,
                state.epoch,
                granted,
                lease_left=left,
                doubtful=doubtful,
                free_of_leases=is_free,
            )
        )

    def step_vote_reply(self, reply: VoteReply, now: float, effects: EffectsBuilder) -> None:
        """Count a vote or a pre-vote. With a majority of pre-votes, campaign; with one of votes, lead."""
        state = self._state
        # A granted pre-vote echoes the epoch that this replica proposed, which is no sign of a newer one.
        if reply.epoch > state.epoch and not (reply.pre and reply.granted):
            transitions.raise_epoch(state, reply.epoch, now, effects)
        if state.leading is not None:
            self._count_late_vote(state.leading, reply, now, effects)
            return
        ballot = state.ballot
        if ballot is not None and not reply.granted and reply.pre == ballot.pre:
            ballot.refused = True
        if ballot is None or not reply.granted or (reply.pre, reply.epoch) != (ballot.pre, ballot.epoch):
            return
        ballot.grant(reply.sender, self._lease_end(reply, now), reply.doubtful)
        if not self._needs_all(reply.sender, now):
            ballot.doubtful.discard(state.replica)
        if not ballot.won(state.membership):
            return
        if not ballot.pre:
            self._become_leader(ballot, now, effects)
        elif not state.hears_leader(now):
            self.campaign(now, effects, ordered=False)

    def may_campaign(self) -> bool:
        """Return whether this replica is a voter and does not lack its applied state."""
        state = self._state
        return state.is_voter(state.replica) and not state.snapshot_need.lacks_state

    def start_pre_vote(self, now: float, effects: EffectsBuilder) -> None:
        """Start a pre-vote. The replica remains a follower, and its lease promises still hold."""
        state = self._state
        if not self.may_campaign():
            state.ballot, state.election_deadline = None, now + state.election_timeout()
            return
        if now < state.yields_until:
            state.election_deadline = state.yields_until
            return
        if state.role == "candidate":
            transitions.become_follower(state, 0, now, effects)
        state.ballot = Ballot(state.epoch + 1, pre=True)
        state.ballot.grant(state.replica, NEVER, state.doubt.holds)
        state.election_deadline = now + state.election_timeout()
        if state.ballot.won(state.membership):
            self.campaign(now, effects, ordered=False)
        else:
            effects.send_at_once.extend(state.ballot.requests(state.replica, state.membership, state.log, state.out))

    def campaign(self, now: float, effects: EffectsBuilder, *, ordered: bool) -> None:
        """Become a candidate in the next epoch, and request votes once the replica's own vote is flushed.

        A hand-over order is valid only for the very next epoch. Later attempts must wait for the old lease.
        """
        state = self._state
        lease_end = now if self._is_free_of_leases(now) else serve_from(state.timing, self._lease_left(now), now)
        transitions.set_role(state, "candidate", state.epoch + 1, 0, now, effects)
        state.vote = state.replica
        effects.save = HardState(state.epoch, state.vote)
        state.ballot = Ballot(state.epoch, ordered=ordered)
        state.ballot.grant(state.replica, lease_end, state.doubt.holds)
        state.election_deadline = now + state.election_timeout()
        if state.ballot.won(state.membership):
            self._become_leader(state.ballot, now, effects)
        else:
            effects.send_after_flush.extend(
                state.ballot.requests(state.replica, state.membership, state.log, state.out)
            )

    def tick_leader(self, leading: Leadership, now: float, effects: EffectsBuilder) -> None:
        """Run a leader's timers: end the wait for old leases, and advance a hand-over or step down at its timeout."""
        state = self._state
        if not leading.old_leases_expired and now >= leading.serve_from:
            leading.old_leases_expired = True
            effects.role_changed = effects.role_changed or state.may_write()
            transitions.continue_change(state, leading, effects)
        self.continue_hand_over(leading, now, effects)
        if leading.successor and now >= leading.hand_over_deadline:
            transitions.become_follower(state, 0, now, effects)

    def continue_hand_over(self, leading: Leadership, now: float, effects: EffectsBuilder) -> None:
        """Start a hand-over if this replica should not lead, and send `HandOver` once the target has caught up."""
        state = self._state
        if not leading.successor and leading.old_leases_expired:
            if leading.must_hand_over:
                self._hand_over(leading, leading.most_caught_up_voter(), now, effects)
            elif state.log_only and (successor := leading.caught_up_voter()):
                self._hand_over(leading, successor, now, effects)
        self._send_hand_over_if_ready(leading, effects)

    def _yield_to(self, request: VoteRequest, now: float) -> None:
        """Let a peer that would get this replica's vote campaign first.

        If both campaigned, the split vote would cost a whole election timeout. Between simultaneous candidates, the
        longer log wins, then the higher id.
        """
        state = self._state
        is_campaigning = state.ballot is not None
        own = (state.log.last_epoch, state.log.last_position, state.replica)
        if is_campaigning and own > (request.last_epoch, request.last_position, request.sender):
            return
        state.yields_until = now + self._draw_yield_s()
        if is_campaigning:
            state.ballot = None
            state.election_deadline = state.yields_until

    def _doubts(self, request: VoteRequest, now: float) -> bool:
        """Return whether the vote for this candidate counts only in a unanimous election.

        If each has recorded the other as out, the longer log has the newer record: that candidate has caught up while
        this replica was away.
        """
        state = self._state
        is_ahead = (request.last_epoch, request.last_position) > (state.log.last_epoch, state.log.last_position)
        has_caught_up = request.voter_is_out and is_ahead and request.sender not in state.needed_voters
        return not has_caught_up and self._needs_all(request.sender, now)

    def _needs_all(self, ally: int, now: float) -> bool:
        """Return whether this replica's vote, beside that of `ally`, counts only in a unanimous election."""
        state = self._state
        return state.doubt.needs_all(ally, state.out & state.voters, now)

    def _is_disruptive(self, request: VoteRequest, now: float) -> bool:
        """Return whether a non-voter, perhaps unaware of its removal, is campaigning against a live leader."""
        state = self._state
        if request.ordered or state.is_voter(request.sender):
            return False
        return state.leading is not None or state.hears_leader(now)

    def _count_late_vote(self, leading: Leadership, reply: VoteReply, now: float, effects: EffectsBuilder) -> None:
        """Count a vote that arrives after the election is won, since it may shorten the wait for old leases.

        A replica that has just restarted often votes first, and it reports a whole lease.
        """
        state = self._state
        if reply.granted and not reply.pre and reply.epoch == state.epoch and not leading.old_leases_expired:
            leading.record_late_vote(reply.sender, self._lease_end(reply, now))
            self.tick_leader(leading, now, effects)

    def _become_leader(self, ballot: Ballot, now: float, effects: EffectsBuilder) -> None:
        state = self._state
        state.ballot, state.election_deadline = None, None
        state.doubt.end()
        state.leading = Leadership(
            state.replica,
            state.epoch,
            state.log,
            history=state.history,
            timing=state.timing,
            contact=state.contact,
            now=now,
            ballot=ballot,
        )
        transitions.set_role(state, "leader", state.epoch, state.replica, now, effects)
        transitions.append_own(state, [Entry(state.epoch, state.log.last_position + 1, b"", FIRST_OF_EPOCH)], effects)
        self.tick_leader(state.leading, now, effects)

    def _hand_over(self, leading: Leadership, to: int, now: float, effects: EffectsBuilder) -> None:
        state = self._state
        leading.successor, leading.hand_over_deadline = to, now + state.timing.election_max
        effects.role_changed = True
        self._send_hand_over_if_ready(leading, effects)
        transitions.wake(state, effects, (to,))

    def _send_hand_over_if_ready(self, leading: Leadership, effects: EffectsBuilder) -> None:
        state = self._state
        to = leading.successor
        if not to or leading.is_hand_over_sent or not leading.old_leases_expired:
            return
        if leading.match_of(to) == state.log.last_position:
            leading.is_hand_over_sent = True
            effects.send_at_once.append(HandOver(state.replica, to, state.epoch))

    def _is_up_to_date(self, request: VoteRequest) -> bool:
        """Return whether the candidate's log is at least as up to date as this one (Raft §5.4.1)."""
        state = self._state
        return (request.last_epoch, request.last_position) >= (state.log.last_epoch, state.log.last_position)

    def _lease_left(self, now: float) -> float:
        state = self._state
        return lease_left(state.timing, state.contact.promised_at(), state.restarted_at, now)

    def _is_free_of_leases(self, now: float) -> bool:
        state = self._state
        return is_free_of_leases(state.timing, state.contact, state.restarted_at, now)

    def _lease_end(self, vote: VoteReply, now: float) -> float:
        """Return when the lease that a vote reports has certainly expired."""
        return now if vote.free_of_leases else serve_from(self._state.timing, vote.lease_left, now)

    def _draw_yield_s(self) -> float:
        """Draw how long to yield to another candidate: much less than that candidate's retry interval."""
        state = self._state
        spread = state.timing.election_max - state.timing.election_min
        return state.random.uniform(spread / 2, spread)
