"""The leader's half of log replication: what each peer gets next, and what its reply means."""

from __future__ import annotations

from trizone.replication import transitions
from trizone.replication.effects import Effects, EffectsBuilder, Fetch
from trizone.replication.elections import Elections
from trizone.replication.messages import Append, AppendReply, Entry
from trizone.replication.state import State


class Sending:
    """Sends one replica's log while it leads."""

    def __init__(self, state: State, elections: Elections) -> None:
        self._state = state
        self._elections = elections

    @property
    def installing_peers(self) -> tuple[int, ...]:
        """On a leader, the peers that its log cannot bring up to date, as far as is known."""
        state = self._state
        return () if state.leading is None else state.leading.installing

    @property
    def has_waiting_peers(self) -> bool:
        """On a leader, whether `ask_installing` or `tell_held` has any peer to contact."""
        state = self._state
        return state.leading is not None and state.leading.has_waiting_peers

    def substitute_for(self, peer: int) -> tuple[int, bool] | None:
        """On a leader, as `Leadership.substitute_for`."""
        state = self._state
        return None if state.leading is None else state.leading.substitute_for(peer)

    def append_for(self, peer: int, max_bytes: int) -> Append | Fetch | None:
        """What to send to a peer now that its lane is free: at least one entry, else as many as fit in `max_bytes`.

        A `Fetch` asks the shell to read entries that are no longer in memory, and to call `fetched` with them.
        """
        state = self._state
        return None if state.leading is None else state.leading.append_for(peer, max_bytes, state.commit)

    def fetched(self, peer: int, entries: tuple[Entry, ...]) -> Append | None:
        """The message that carries what `Fetch` asked for; None if no longer wanted. No entries: the read failed."""
        state = self._state
        return None if state.leading is None else state.leading.fetched(peer, entries, state.commit)

    def lane_broken(self, peer: int) -> None:
        """The batch with this peer's Append was lost or not answered in time. `has_for` is then true: ask again."""
        state = self._state
        if state.leading is not None:
            state.leading.probe(peer)

    def not_followed(self, peer: int) -> Effects:
        """A peer answered a beat but does not follow this epoch: an Append, empty if need be, will tell it."""
        state = self._state
        effects = EffectsBuilder()
        if state.leading is not None and state.leading.not_followed(peer):
            effects.wake_peers.append(peer)
        return transitions.finish(state, effects)

    def ask_installing(self) -> Effects:
        """Called periodically on a leader: probes the peers that needed a snapshot."""
        state = self._state
        effects = EffectsBuilder()
        if state.leading is not None:
            transitions.wake(state, effects, state.leading.ask_again())
        return transitions.finish(state, effects)

    def tell_held(self, now: float) -> Effects:
        """Called periodically on a leader: sends log replicas the position up to which they may trim."""
        state = self._state
        effects = EffectsBuilder()
        if state.leading is not None:
            transitions.wake(state, effects, state.leading.tell_held(state.durable, now))
        return transitions.finish(state, effects)

    def step_append_reply(self, message: AppendReply, now: float, effects: EffectsBuilder) -> None:
        """Records a peer's progress, and commits what it can."""
        state = self._state
        if message.epoch > state.epoch:
            transitions.raise_epoch(state, message.epoch, now, effects)
        leading = state.leading
        if leading is None or message.epoch < state.epoch:
            return
        if leading.heard(message):
            transitions.advance_commit(state, effects)
            transitions.trim_memory(state)
            self._elections.continue_hand_over(leading, now, effects)
        transitions.wake(state, effects, (message.sender,))
