"""How snapshots replace a replica's applied state and the beginning of its log."""

from __future__ import annotations

from trizone.replication import transitions
from trizone.replication.effects import Covered, Effects, EffectsBuilder
from trizone.replication.membership import Membership
from trizone.replication.missing import SnapshotNeed
from trizone.replication.state import State


class SnapshotRules:
    """The steps that the shell reports while it trims, installs or restores."""

    def __init__(self, state: State) -> None:
        self._state = state

    def trimmed(self, first_position: int) -> None:
        """The node's log now begins there; a durable snapshot of this node's covers what came before."""
        state = self._state
        assert first_position - 1 <= state.applied, "trimmed what is not applied"
        state.log.trim(first_position)
        state.history.forget(first_position - 1)

    def install(self, position: int, epoch: int, membership: Membership) -> Effects:
        """A snapshot that covers `wanted_snapshot` is durable on this node; (position, epoch) is its last entry.

        `membership` was in force there. The shell puts its state in place once what these effects hold is durable, and
        then calls `installed`.
        """
        state = self._state
        state.missing.begin(position)
        effects = EffectsBuilder()
        restarts = state.log.epoch_at(position) != epoch
        if restarts:
            transitions.reset_log(state, position, epoch, membership, effects)
        else:
            effects.covered = Covered(epoch, position, False, state.history.at(position))
        state.durable = max(state.durable, position)
        state.matched = max(state.matched, position)
        state.handed = position
        transitions.commit_to(state, position)
        return transitions.finish(state, effects)

    def installed(self) -> Effects:
        """The snapshot announced by `install` is now the applied state. Applying resumes from there."""
        state = self._state
        effects = EffectsBuilder()
        state.missing.state = False
        state.applied = state.handed
        transitions.trim_memory(state)
        return transitions.finish(state, effects)

    def want_state(self, covers: int) -> None:
        """Requests a snapshot that covers this position, for damage that local repair cannot fix.

        The replica keeps running while it waits.
        """
        state = self._state
        state.missing.renew(max(covers, state.log.first_position - 1))

    def want_no_state(self) -> None:
        """Cancels `want_state`, because no peer can supply a snapshot now."""
        state = self._state
        state.missing.give_up()

    def lose_state(self, now: float) -> Effects:
        """The applied state counts as missing until `restored` or `installed` is called."""
        state = self._state
        effects = EffectsBuilder()
        if state.leading is not None or state.ballot is not None:
            transitions.become_follower(state, 0 if state.role != "follower" else state.leader, now, effects)
        state.missing.state = True
        return transitions.finish(state, effects)

    def restored(self, position: int) -> Effects:
        """After `lose_state`: the state was rebuilt as of this position. Applying resumes from there."""
        state = self._state
        assert state.missing.state, "the state is there"
        assert state.log.first_position - 1 <= position <= state.durable, "the log does not go on from there"
        state.missing = SnapshotNeed(False, None)
        state.applied = state.handed = position
        return transitions.finish(state, EffectsBuilder())
