"""Starts a change of a Raft group's members, by appending the new membership to the leader's log.

A change of voters passes through a joint membership (Raft §6), which `transitions.continue_change` ends.

`Promote` is the change that sets the voters. `match_of` is the last log position that a peer has acknowledged to this
leader, or 0 if it has acknowledged nothing.
"""

from __future__ import annotations

from trizone.replication import transitions
from trizone.replication.changes import Change, Promote, apply_change
from trizone.replication.effects import Effects, EffectsBuilder
from trizone.replication.state import State


class Reconfiguration:
    """Changes the membership while this replica leads."""

    def __init__(self, state: State) -> None:
        self._state = state

    def may_change(self) -> bool:
        """Return whether `change` may be called: the leader serves, and every earlier change is complete."""
        state = self._state
        return state.may_write() and state.membership_committed and not state.membership.joint

    def change(self, change: Change, now: float) -> Effects:  # noqa: ARG002
        """Propose one membership change, only while `may_change`. Raises ValueError, without effect, if invalid.

        The leader leaves a joint membership automatically once it is committed.
        """
        state = self._state
        assert self.may_change(), "only a serving leader changes the membership, once at a time"
        assert state.leading is not None
        membership = apply_change(state.membership, change)
        if isinstance(change, Promote):
            for voter in change.voters:
                # The replica itself must have replied, so that replies from another replica on its node cannot count
                # for it.
                if voter not in state.voters and not state.leading.match_of(voter):
                    raise ValueError(f"replica {voter} was not heard of yet")
        effects = EffectsBuilder()
        transitions.append_membership(state, membership, effects)
        return transitions.finish(state, effects)
