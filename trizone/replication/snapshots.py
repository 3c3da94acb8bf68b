"""The rules by which snapshots replace a Raft replica's applied state and the beginning of its log.

The host (the *shell*) transfers and stores snapshots, and reports each step here. Installing a peer's snapshot takes
`install`, then `installed`. Rebuilding the state locally takes `lose_state`, then `restored`. An epoch is Raft's term,
and a position is its log index.

Shells reach these rules as `Replica.snapshots`. The storage node uses all of them; auto-admin trims and installs, and
the replicator's voter for strongly consistent global tables only trims. The fields are described in `state.py`, and
`state.snapshot_need` in `missing.py`. A step that returns `Effects` ends with `transitions.finish`, which adds the
committed entries that can now be applied.
"""

from trizone.replication import transitions
from trizone.replication.effects import Covered, Effects, EffectsBuilder
from trizone.replication.membership import Membership
from trizone.replication.missing import SnapshotNeed
from trizone.replication.state import State


class SnapshotRules:
    """Updates one replica as its shell trims the log, installs a snapshot or rebuilds the state."""

    def __init__(self, state: State) -> None:
        self._state = state

    def trimmed(self, first_position: int) -> None:
        """Record that the node's log now begins at `first_position`. A durable local snapshot covers the rest."""
        state = self._state
        assert first_position - 1 <= state.applied, "trimmed what is not applied"
        state.log.trim(first_position)
        state.history.forget(first_position - 1)  # the history of memberships

    def install(self, position: int, epoch: int, membership: Membership) -> Effects:
        """Begin to install a snapshot that covers `State.wanted_snapshot` and is durable on this node.

        (`position`, `epoch`) is its last entry, and `membership` was in force there. The log is kept if it has that
        entry, and is otherwise discarded. Once the returned effects are durable, the shell puts the snapshot's state in
        place and calls `installed`.
        """
        state = self._state
        state.snapshot_need.begin_install(position)  # ends the request, and stops applying until `installed`
        effects = EffectsBuilder()
        must_reset_log = state.log.epoch_at(position) != epoch
        if must_reset_log:
            transitions.reset_log(state, position, epoch, membership, effects)
        else:  # the shell records in the log that a snapshot covers it up to here
            effects.covered = Covered(epoch, position, restarts=False, membership=state.history.at(position))
        state.durable = max(state.durable, position)
        state.matched = max(state.matched, position)  # a snapshot is committed, so it agrees with the leader's log
        state.applying = position  # this may go back: a repair's snapshot can be older than the damaged state
        transitions.commit_to(state, position)
        return transitions.finish(state, effects)

    def installed(self) -> Effects:
        """Resume applying, now that the snapshot announced by `install` is the applied state."""
        state = self._state
        effects = EffectsBuilder()
        state.snapshot_need.lacks_state = False
        state.applied = state.applying
        transitions.adopt_commit(state, state.leader_commit)  # it may now have all of that, which ends its doubt
        transitions.trim_memory(state)  # evicts the cached entries that are now applied
        return transitions.finish(state, effects)

    def peer_committed(self, position: int, epoch: int, peer_epoch: int, now: float) -> Effects:
        """Adopt the commit of an entry from a peer that needs a snapshot of it, while no leader can announce that.

        Position and epoch identify a prefix of the log, so a log with another entry there commits nothing. The replica
        enters the peer's current epoch, because a leader of an earlier one may still try to replace the entry.
        """
        state = self._state
        effects = EffectsBuilder()
        if state.leading is None and not state.hears_leader(now) and state.log.epoch_at(position) == epoch:
            if peer_epoch > state.epoch:
                transitions.raise_epoch(state, peer_epoch, now, effects)
            state.matched = max(state.matched, position)
            transitions.commit_to(state, position)
            state.snapshot_need.stop_catching_up()
        return transitions.finish(state, effects)

    def request_repair(self, covers: int) -> None:
        """Request a snapshot that covers this position, for damage that local repair cannot fix.

        The replica keeps running while it waits.
        """
        state = self._state
        state.snapshot_need.request_repair(max(covers, state.log.first_position - 1))

    def cancel_repair(self) -> None:
        """Cancel `request_repair`, because no peer can supply a snapshot now."""
        state = self._state
        state.snapshot_need.cancel_repair()

    def forget_leader(self) -> None:
        """Be content with any state that this log continues, because the leader that wanted a later one is lost."""
        need = self._state.snapshot_need
        if need.wanted is not None and not need.is_repairing:
            need.wanted = self._state.log.first_position - 1

    def lose_state(self, now: float) -> Effects:
        """Stop leading, campaigning and applying, until `restored` or `installed` reports a new applied state."""
        state = self._state
        effects = EffectsBuilder()
        if state.leading is not None or state.ballot is not None:
            # A follower has a ballot during a pre-vote, and keeps its leader. The others know of none (0).
            transitions.become_follower(state, 0 if state.role != "follower" else state.leader, now, effects)
        state.snapshot_need.lacks_state = True
        return transitions.finish(state, effects)

    def restored(self, position: int) -> Effects:
        """Resume applying after `lose_state`, now that the state is rebuilt as of `position`.

        Any request for a snapshot ends here, including one for a repair.
        """
        state = self._state
        assert state.snapshot_need.lacks_state, "the state is there"
        assert state.log.first_position - 1 <= position <= state.durable, "the log does not go on from there"
        state.snapshot_need = SnapshotNeed(lacks_state=False, wanted=None)
        state.applied = state.applying = position
        state.matched = max(state.matched, position)
        transitions.commit_to(state, position)  # after a start, only the snapshot shows that this much is committed
        return transitions.finish(state, EffectsBuilder())
