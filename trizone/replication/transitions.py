"""The changes to a Raft replica's `State` that elections, log replication and snapshots share.

The functions change the state in place, and add work for the host (the *shell*) to `effects`. The replica's event
handlers end with `finish`. An epoch is Raft's term, and a position is its log index.

`state.leading` is set only on a leader, and its `successor` is nonzero while it transfers leadership. `state.history`
tracks the memberships in the log, and `state.contact` is the link to the node's heartbeats. The log is flushed up to
`durable`, given to the shell to apply up to `applying`, and known to equal the leader's up to `matched`.
"""

from collections.abc import Sequence

from trizone.replication.changes import leave_joint
from trizone.replication.effects import Covered, Effects, EffectsBuilder, HardState
from trizone.replication.leadership import Leadership
from trizone.replication.membership import Membership
from trizone.replication.messages import ALL_LACKED, MEMBERSHIP, Entry
from trizone.replication.state import Role, State


def raise_epoch(state: State, epoch: int, now: float, effects: EffectsBuilder) -> None:
    """Enter a later epoch as a follower without a leader or a vote."""
    set_role(state, "follower", epoch, 0, now, effects)
    state.ballot, state.leading, state.vote = None, None, 0
    effects.save = HardState(epoch, 0)
    state.election_deadline = now + state.election_timeout()


def become_follower(state: State, leader: int, now: float, effects: EffectsBuilder) -> None:
    """Follow `leader` in this epoch. With 0 the leader is unknown, and the replica campaigns after a timeout."""
    is_same_leader = leader and state.role == "follower" and state.leader == leader
    set_role(state, "follower", state.epoch, leader, now, effects)
    if is_same_leader:
        # It was about to campaign. Heartbeats report each silence only once, so restart their timer.
        state.contact.changed(state.epoch, leader, False, now)
    state.ballot, state.leading = None, None
    state.followed_at = now
    state.election_deadline = None if leader else now + state.election_timeout()


def set_role(state: State, role: Role, epoch: int, leader: int, now: float, effects: EffectsBuilder) -> None:
    """Record role, epoch and leader, and report any change to the shell and the heartbeats."""
    assert epoch >= state.epoch, "epochs never fall"
    if epoch > state.epoch:
        # Only committed entries are certain to be in the new leader's log.
        state.matched = state.known_commit = state.commit
    if role == "leader":
        state.lacked = ALL_LACKED  # what its predecessor has told will be stale when it steps down
    if (role, epoch, leader) != (state.role, state.epoch, state.leader):
        effects.role_changed = True
        state.role, state.epoch, state.leader = role, epoch, leader
        state.contact.changed(epoch, leader, role == "leader", now)


def append_own(state: State, entries: list[Entry], effects: EffectsBuilder) -> None:
    """Append entries that this leader has created, and have them sent to its peers."""
    assert state.leading is not None, "only a leader appends of its own accord"
    state.log.append(entries)
    effects.append.extend(entries)
    if state.history.append(entries):
        membership_changed(state, effects)
    wake(state, effects, state.leading.peers)


def append_membership(state: State, membership: Membership, effects: EffectsBuilder) -> None:
    """Append a membership to the leader's log. It takes effect immediately."""
    entry = Entry(state.epoch, state.log.last_position + 1, membership.encode(), MEMBERSHIP)
    append_own(state, [entry], effects)


def membership_changed(state: State, effects: EffectsBuilder) -> None:
    """Adopt the log's latest membership, after a membership entry was appended or truncated, or the log was reset."""
    state.membership = state.history.current
    state.voters = frozenset(state.membership.replicas())
    effects.membership_changed = True
    if state.leading is not None:
        state.leading.membership_changed(state.membership)
    state.contact.members_changed(state.membership, state.epoch if state.leading is not None else 0)


def wake(state: State, effects: EffectsBuilder, peers: Sequence[int]) -> None:
    """Ask the shell to send to each of these peers that has something to receive."""
    if state.leading is not None:
        effects.wake_peers += filter(state.leading.has_append_for, peers)


def advance_commit(state: State, effects: EffectsBuilder) -> None:
    """On a leader, commit what a majority has flushed, if that ends in its own epoch (Raft §5.4.2)."""
    if state.leading is not None and state.commit < state.log.last_position:
        position = state.leading.replicated(state.durable)
        if position > state.commit and state.log.epoch_at(position) == state.epoch:
            commit_to(state, position)
            continue_change(state, state.leading, effects)


def continue_change(state: State, leading: Leadership, effects: EffectsBuilder) -> None:
    """Finish a committed membership change: leave a joint membership, or hand over if the leader no longer votes.

    This waits until older leaders' leases have expired. They may depend on the old voters alone, so a leader elected by
    the new voters would not learn of them.
    """
    if not leading.old_leases_expired or leading.successor:
        return
    # Both the latest membership and this leader's first entry must be committed.
    if state.commit < max(state.history.position, leading.first_of_epoch):
        return
    if state.membership.joint and not state.log_only:
        append_membership(state, leave_joint(state.membership), effects)
    elif state.replica not in state.voters:
        leading.must_hand_over = True


def adopt_commit(state: State, position: int) -> None:
    """Adopt the leader's commit position, as far as both logs are known to match.

    A restarted replica stops doubting its log (`election.Doubt`) once it has all that the leader has committed.
    """
    state.known_commit = max(state.known_commit, position)
    commit_to(state, min(state.known_commit, state.matched))
    if state.doubt.holds and position <= state.matched:
        # Before its first commit, a leader does not know how much is committed.
        state.doubt.holds = state.log.epoch_at(state.commit) != state.epoch


def commit_to(state: State, position: int) -> None:
    """Raise the commit position. It never falls."""
    state.commit = max(state.commit, position)


def reset_log(state: State, position: int, epoch: int, membership: Membership, effects: EffectsBuilder) -> None:
    """Discard the log, and continue after a snapshot at `position`, where `membership` was in force."""
    state.log.restart(position, epoch)
    state.history.restart(position, membership)
    state.durable = position
    effects.covered = Covered(epoch, position, True, membership)
    state.matched = max(state.matched, position)
    membership_changed(state, effects)


def trim_memory(state: State) -> None:
    """Evict cached entries that are applied and that no peer needs, and applied ones beyond the cache size."""
    if state.leading is None:
        state.log.forget(state.applied)
    elif state.log.memory_first <= state.applied:
        state.log.forget(min(state.applied, state.leading.matched_by_all()))
        state.log.shrink(state.memory_bytes, state.applied)


def finish(state: State, effects: EffectsBuilder) -> Effects:
    """Build the effects, adding the entries that can now be applied, or a request to load them from disk.

    A log replica has no state, so its entries count as applied at once.
    """
    upto = min(state.commit, state.durable)
    if state.log_only:
        state.applying = state.applied = max(upto, state.applying)
    elif upto > state.applying and not state.is_loading and not state.snapshot_need.lacks_state:
        first = state.applying + 1
        if first >= state.log.memory_first:
            effects.apply += state.log.between(first, upto)
            state.applying = upto
        elif state.applied == state.applying:
            state.is_loading = True
            effects.load = (first, min(upto, state.log.memory_first - 1))
    return effects.build()
