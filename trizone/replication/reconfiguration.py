"""Starts a change of a Raft group's members, by appending the new membership to the leader's log.

A change of voters passes through a joint membership (Raft §6), which `transitions.continue_change` ends.

`Promote` is the change that sets the voters. `match_of` is the last log position that a peer has acknowledged to this
leader, or 0 if it has acknowledged nothing.
"""

from collections.abc import Sequence

from trizone.replication import transitions
from trizone.replication.changes import Change, Promote, apply_change
from trizone.replication.effects import Effects, EffectsBuilder
from trizone.replication.membership import Member, Membership
from trizone.replication.messages import MEMBERSHIP, NORMAL, Entry
from trizone.replication.state import State


def forced_entries(member: Member, version: int, epoch: int, after: int, payloads: Sequence[bytes]) -> list[Entry]:
    """Return the entries that follow position `after` to make `member` the only voter.

    The commands come first, so that no crash leaves a log that can commit without them.
    """
    entries = [Entry(epoch, position, payload, NORMAL) for position, payload in enumerate(payloads, after + 1)]
    alone = Membership((member.replica,), version, (member,))
    return [*entries, Entry(epoch, after + len(entries) + 1, alone.encode(), MEMBERSHIP)]


class Reconfiguration:
    """Changes the membership while this replica leads, or by an operator's order."""

    def __init__(self, state: State) -> None:
        self._state = state

    def may_change(self) -> bool:
        """Return whether `change` may be called: the leader serves, and every earlier change is complete."""
        state = self._state
        return state.may_write() and state.membership_committed and not state.membership.joint

    def force(self, member: Member, version: int, epoch: int, payloads: Sequence[bytes], now: float) -> Effects:
        """Make this replica, `member`, the only voter, and campaign. This gives up all that only the others have.

        The replica must have its state, and `version` and `epoch` must exceed those of all other replicas.
        """
        state = self._state
        assert not state.lacks_state, "only a replica with a state can go on alone"
        assert not state.log_only, "a log replica has no items"
        assert epoch > state.epoch, "the entries need an epoch of their own"
        effects = EffectsBuilder()
        transitions.raise_epoch(state, epoch, now, effects)
        entries = forced_entries(member, version, epoch, state.log.last_position, payloads)
        state.log.append(entries)
        state.history.append(entries)
        effects.append.extend(entries)
        transitions.membership_changed(state, effects)
        state.snapshot_need.stop_catching_up()
        state.doubt.end()
        state.election_deadline = now
        return transitions.finish(state, effects)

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
