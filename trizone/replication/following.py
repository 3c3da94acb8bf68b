"""The follower's half of log replication: accepts or rejects a leader's Append (Raft's AppendEntries).

`Replica.step` calls `step_append`. An epoch is Raft's term, and a position is its log index.

An Append is `lowest` if the leader offers nothing earlier, so a follower that rejects it needs a snapshot. A *log
replica* (`state.log_only`) keeps the log but applies nothing; `message.held` tells it how far it may trim.
`state.matched` is how far this log is known to equal the leader's. `state.leader` is 0 while none is known, and
`state.ballot` is set while this replica campaigns.
"""

from collections.abc import Sequence

from trizone.replication import transitions
from trizone.replication.effects import EffectsBuilder
from trizone.replication.messages import Append, AppendReply, Entry
from trizone.replication.state import State


def step_append(state: State, message: Append, now: float, effects: EffectsBuilder) -> None:
    """Follow the sender of an Append, log its entries if they fit, and queue the reply for after the flush.

    A leader of an older epoch is rejected. If the leader contradicts a committed entry, data has been lost: the replica
    sets `is_contradicted` and sends no reply.
    """
    if message.epoch < state.epoch:
        effects.send_after_flush.append(AppendReply(state.replica, message.sender, state.epoch, False, 0))
        return
    if state.is_contradicted or (message.previous_position <= state.commit and _contradicts(state, message)):
        state.is_contradicted = True
        return
    if message.epoch > state.epoch:
        transitions.raise_epoch(state, message.epoch, now, effects)
    assert state.leading is None, "two leaders in one epoch"
    assert state.leader in (0, message.sender), "two leaders in one epoch"
    if state.leader != message.sender or state.ballot is not None:
        transitions.become_follower(state, message.sender, now, effects)
    state.leader_commit = message.commit
    state.lacked = message.lacked
    accepted, match, hint = _accept(state, message, effects)
    if accepted and message.lowest:
        # The leader has every entry that is committed here.
        match = max(match, state.commit)
    effects.install = state.snapshot_need.after_append(message, accepted)
    effects.send_after_flush.append(AppendReply(state.replica, message.sender, state.epoch, accepted, match, hint))


def _contradicts(state: State, message: Append) -> bool:
    """Return whether the message's last position that is committed here has another epoch in the local log."""
    count = min(len(message.entries), state.commit - message.previous_position)
    epoch = message.entries[count - 1].epoch if count else message.previous_epoch
    return state.log.epoch_at(message.previous_position + count) not in (None, epoch)


def _accept(state: State, message: Append, effects: EffectsBuilder) -> tuple[bool, int, int]:
    """Log a leader's entries if the position before them matches. Return the reply's (accepted, match, hint_epoch).

    Committed positions need no comparison, and may have been trimmed.
    """
    previous = message.previous_position
    if previous > state.commit and state.log.epoch_at(previous) != message.previous_epoch:
        if message.lowest and state.log_only:
            # A log replica has no state and needs no snapshot: it skips the trimmed entries, which are committed.
            transitions.reset_log(state, previous, message.previous_epoch, message.membership, effects)
            transitions.commit_to(state, previous)
            transitions.adopt_commit(state, message.commit)
            return True, previous, 0
        # Tell the leader the last position at which the logs may still agree, so that it can skip whole epochs.
        match = max(state.commit, state.log.last_not_above(previous - 1, message.previous_epoch))
        return False, match, state.log.epoch_at(match) or 0
    for index, entry in enumerate(message.entries):
        if entry.position > state.commit and state.log.epoch_at(entry.position) != entry.epoch:
            _replace(state, message.entries[index:], effects)
            break
    last = previous + len(message.entries)
    state.matched = max(state.matched, last)
    transitions.adopt_commit(state, message.commit)
    state.held_by_peers = max(state.held_by_peers, min(message.held, state.commit))
    return True, last, 0


def _replace(state: State, entries: Sequence[Entry], effects: EffectsBuilder) -> None:
    """Append entries, first truncating any conflicting end of the log together with its memberships."""
    first = entries[0].position
    if first <= state.log.last_position:
        assert first > state.commit, "a committed entry would be replaced"
        state.log.cut(first)
        state.durable = min(state.durable, first - 1)
    has_reverted = state.history.cut(first)
    state.log.append(entries)
    effects.append.extend(entries)
    if state.history.append(entries) or has_reverted:
        transitions.membership_changed(state, effects)
