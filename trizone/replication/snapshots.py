"""The rules by which snapshots replace a Raft replica's applied state and the beginning of its log.

The host (the *shell*) transfers and stores snapshots, and reports each step here. Installing a peer's snapshot takes
`install`, then `installed`. Rebuilding the state locally takes `lose_state`, then `restored`. An epoch is Raft's term,
and a position is its log index.
"""

from __future__ import annotations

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
        state.history.forget(first_position - 1)

    def install(self, position: int, epoch: int, membership: Membership) -> Effects:
        """Begin to install a snapshot that covers `wanted_snapshot` and is durable on this node.

        (`position`, `epoch`) is its last entry, and `membership` was in force there. The log is kept if it has that
        entry, and is otherwise discarded. Once the returned effects are durable, the shell puts the snapshot's state in
        place and calls `installed`.
        """
        state = self._state
        state.snapshot_need.begin_install(position)
        effects = EffectsBuilder()
        restarts = state.log.epoch_at(position) != epoch
        if restarts:
            transitions.reset_log(state, position, epoch, membership, effects)
        else:
            effects.covered = Covered(epoch, position, False, state.history.at(position))
        state.durable = max(state.durable, position)
        state.matched = max(state.matched, position)
        state.applying = position
        transitions.commit_to(state, position)
        return transitions.finish(state, effects)

    def installed(self) -> Effects:
        """Resume applying, now that the snapshot announced by `install` is the applied state."""
        state = self._state
        effects = EffectsBuilder()
        state.snapshot_need.lacks_state = False
        state.applied = state.applying
        transitions.trim_memory(state)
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

    def lose_state(self, now: float) -> Effects:
        """Stop leading, campaigning and applying, until `restored` or `installed` reports a new applied state."""
        state = self._state
        effects = EffectsBuilder()
        if state.leading is not None or state.ballot is not None:
            transitions.become_follower(state, 0 if state.role != "follower" else state.leader, now, effects)
        state.snapshot_need.lacks_state = True
        return transitions.finish(state, effects)

    def restored(self, position: int) -> Effects:
        """Resume applying after `lose_state`, now that the state is rebuilt as of `position`."""
        state = self._state
        assert state.snapshot_need.lacks_state, "the state is there"
        assert state.log.first_position - 1 <= position <= state.durable, "the log does not go on from there"
        state.snapshot_need = SnapshotNeed(False, None)
        state.applied = state.applying = position
        return transitions.finish(state, EffectsBuilder())
