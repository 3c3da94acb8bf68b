"""The state transitions that elections, log replication and snapshots share."""

from __future__ import annotations

from collections.abc import Sequence

from trizone.replication.changes import left
from trizone.replication.effects import Covered, Effects, EffectsBuilder, HardState
from trizone.replication.leadership import Leadership
from trizone.replication.membership import Membership
from trizone.replication.messages import MEMBERSHIP, Entry
from trizone.replication.state import Role, State


def raise_epoch(state: State, epoch: int, now: float, effects: EffectsBuilder) -> None:
    """Enters a later epoch as a follower without a leader or a vote."""
    set_role(state, "follower", epoch, 0, now, effects)
    state.ballot, state.leading, state.vote = None, None, 0
    effects.save = HardState(epoch, 0)
    state.stand_at = now + state.election_timeout()


def become_follower(state: State, leader: int, now: float, effects: EffectsBuilder) -> None:
    """Follows `leader` in this epoch. With 0 the leader is unknown, and the replica campaigns after a timeout."""
    goes_on = leader and state.role == "follower" and state.leader == leader
    set_role(state, "follower", state.epoch, leader, now, effects)
    if goes_on:
        # It was about to campaign. Heartbeats report each silence only once, so restart their timer.
        state.contact.changed(state.epoch, leader, False, now)
    state.ballot, state.leading = None, None
    state.followed_at = now
    state.stand_at = None if leader else now + state.election_timeout()


def set_role(state: State, role: Role, epoch: int, leader: int, now: float, effects: EffectsBuilder) -> None:
    """Records role, epoch and leader, and reports a change to the shell and the heartbeats."""
    assert epoch >= state.epoch, "epochs never fall"
    if epoch > state.epoch:
        state.matched = state.heard_commit = state.commit
    if (role, epoch, leader) != (state.role, state.epoch, state.leader):
        effects.role_changed = True
        state.role, state.epoch, state.leader = role, epoch, leader
        state.contact.changed(epoch, leader, role == "leader", now)


def append_own(state: State, entries: list[Entry], effects: EffectsBuilder) -> None:
    """Appends a leader's own entries and wakes its peers."""
    assert state.leading is not None, "only a leader appends of its own accord"
    state.log.append(entries)
    effects.append.extend(entries)
    if state.history.append(entries):
        membership_changed(state, effects)
    wake(state, effects, state.leading.peers)


def append_membership(state: State, membership: Membership, effects: EffectsBuilder) -> None:
    """Appends a membership, which takes effect immediately."""
    entry = Entry(state.epoch, state.log.last_position + 1, membership.encode(), MEMBERSHIP)
    append_own(state, [entry], effects)


def membership_changed(state: State, effects: EffectsBuilder) -> None:
    """The membership changed because a membership entry was appended or truncated."""
    state.membership = state.history.current
    state.voters = frozenset(state.membership.replicas())
    effects.membership_changed = True
    if state.leading is not None:
        state.leading.membership_changed(state.membership)
    state.contact.members_changed(state.membership, state.epoch if state.leading is not None else 0)


def wake(state: State, effects: EffectsBuilder, peers: Sequence[int]) -> None:
    """Asks the shell to send to each of these peers that has something to receive."""
    if state.leading is not None:
        effects.wake_peers += filter(state.leading.has_for, peers)


def advance_commit(state: State, effects: EffectsBuilder) -> None:
    """On a leader, commits what a majority has flushed, if that ends in its own epoch."""
    if state.leading is not None and state.commit < state.log.last_position:
        position = state.leading.replicated(state.durable)
        if position > state.commit and state.log.epoch_at(position) == state.epoch:
            commit_to(state, position)
            continue_change(state, state.leading, effects)


def continue_change(state: State, leading: Leadership, effects: EffectsBuilder) -> None:
    """Leaves a committed joint membership. A leader outside the new membership hands over.

    Older leases have expired by then. They may depend on the old voters alone, so a leader elected by the new
    voters would not learn of them.
    """
    if not leading.waited or leading.handing_to:
        return
    if state.commit < max(state.history.position, leading.first_of_epoch):
        return
    if state.membership.joint and not state.log_only:
        append_membership(state, left(state.membership), effects)
    elif state.replica not in state.voters:
        leading.retires = True


def hear_commit(state: State, position: int) -> None:
    """Adopts the leader's commit position, as far as both logs are known to match."""
    state.heard_commit = max(state.heard_commit, position)
    commit_to(state, min(state.heard_commit, state.matched))
    if state.doubt.seconds and position <= state.matched and state.log.epoch_at(position) == state.epoch:
        state.doubt.end()  # before its first commit, a leader does not know how much is committed


def commit_to(state: State, position: int) -> None:
    """Raises the commit position."""
    state.commit = max(state.commit, position)


def reset_log(state: State, position: int, epoch: int, membership: Membership, effects: EffectsBuilder) -> None:
    """Resets the log to a snapshot at `position`, where `membership` was in force."""
    state.log.restart(position, epoch)
    state.history.restart(position, membership)
    state.durable = position
    effects.covered = Covered(epoch, position, True, membership)
    state.matched = max(state.matched, position)
    membership_changed(state, effects)


def trim_memory(state: State) -> None:
    """Evicts cached entries that neither apply nor a peer needs, and applied ones beyond the cache size."""
    if state.leading is None:
        state.log.forget(state.applied)
    elif state.log.memory_first <= state.applied:
        state.log.forget(min(state.applied, state.leading.matched_by_all()))
        state.log.shrink(state.memory_bytes, state.applied)


def finish(state: State, effects: EffectsBuilder) -> Effects:
    """Adds the entries that can now be applied, or the request to load them."""
    upto = min(state.commit, state.durable)
    if state.log_only:
        state.handed = state.applied = max(upto, state.handed)
    elif upto > state.handed and not state.loading and not state.missing.state:
        first = state.handed + 1
        if first >= state.log.memory_first:
            effects.apply += state.log.between(first, upto)
            state.handed = upto
        elif state.applied == state.handed:
            state.loading = True
            effects.load = (first, min(upto, state.log.memory_first - 1))
    return effects.build()
