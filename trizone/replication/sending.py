"""The leader's half of log replication: what each peer gets next, and what its reply means.

Sending is pulled. `Effects.wake_peers` notifies the host (the *shell*) that a peer has something to receive, and the
shell calls `append_for` when its stream to that peer (the *lane*) is free. `Leadership` keeps the peers' progress. On a
replica that does not lead, nothing is sent.
"""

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
        self.starts_with_snapshot = False
        """Whether a peer with an empty log must fetch a snapshot although this log is untrimmed.

        The shell sets it. It does not apply to log replicas, which keep no state.
        """

    @property
    def installing_peers(self) -> tuple[int, ...]:
        """On a leader, the peers that are known to need a snapshot."""
        state = self._state
        return () if state.leading is None else state.leading.installing

    @property
    def has_waiting_peers(self) -> bool:
        """On a leader, whether `probe_installing` or `send_trim_position` has any peer to contact."""
        state = self._state
        return state.leading is not None and state.leading.has_waiting_peers

    def substitute_for(self, peer: int) -> tuple[int, bool] | None:
        """Return the follower that completes a quorum without `peer`; see `Leadership.substitute_for`."""
        state = self._state
        return None if state.leading is None else state.leading.substitute_for(peer)

    def append_for(self, peer: int, max_bytes: int) -> Append | Fetch | None:
        """Return what to send to a peer, or None. An Append holds the entries that fit in `max_bytes`, or else one.

        A `Fetch` asks the shell to read entries that are no longer in memory, and to call `fetched` with them.
        """
        state = self._state
        if state.leading is None:
            return None
        return state.leading.append_for(peer, max_bytes, state.commit, starts_with_snapshot=self.starts_with_snapshot)

    def fetched(self, peer: int, entries: tuple[Entry, ...]) -> Append | None:
        """Return the Append for the entries of a `Fetch`, or None if no longer needed. Pass none if the read failed."""
        state = self._state
        return None if state.leading is None else state.leading.fetched(peer, entries, state.commit)

    def lane_broken(self, peer: int) -> None:
        """Probe the peer again, because its Append was lost or timed out. The shell must then call `append_for`."""
        state = self._state
        if state.leading is not None:
            state.leading.probe(peer)

    def not_followed(self, peer: int) -> Effects:
        """Send an Append, even an empty one, to a peer whose heartbeat reply says it does not follow this epoch."""
        state = self._state
        effects = EffectsBuilder()
        if state.leading is not None and state.leading.not_followed(peer):
            effects.wake_peers.append(peer)
        return transitions.finish(state, effects)

    def probe_installing(self) -> Effects:
        """Probe the peers that needed a snapshot, in case they have installed one. Called periodically."""
        state = self._state
        effects = EffectsBuilder()
        if state.leading is not None:
            transitions.wake(state, effects, state.leading.probe_installing())
        return transitions.finish(state, effects)

    def send_trim_position(self, now: float) -> Effects:
        """Send log replicas, which have no state, the position up to which they may trim. Called periodically."""
        state = self._state
        effects = EffectsBuilder()
        if state.leading is not None:
            transitions.wake(state, effects, state.leading.advance_held(state.durable, now))
        return transitions.finish(state, effects)

    def begin_telling_lacked(self) -> None:
        """On a leader, fill in `Append.lacked` until its epoch ends. The shell must then call `tell_lacked`."""
        if self._state.leading is not None:
            self._state.leading.begin_telling_lacked()

    def tell_lacked(self, now: float) -> Effects:
        """Renew `Append.lacked`. Send it to the peers if the last call has changed it and no entry has followed."""
        state = self._state
        effects = EffectsBuilder()
        if state.leading is not None:
            transitions.wake(state, effects, state.leading.renew_lacked(now))
        return transitions.finish(state, effects)

    def step_append_reply(self, message: AppendReply, now: float, effects: EffectsBuilder) -> None:
        """Record a peer's progress, commit what a majority now has, and continue sending to the peer."""
        state = self._state
        if message.epoch > state.epoch:
            transitions.raise_epoch(state, message.epoch, now, effects)
        leading = state.leading
        if leading is None or message.epoch < state.epoch:
            return
        if leading.record_reply(message):
            transitions.advance_commit(state, effects)
            transitions.trim_memory(state)
            self._elections.continue_hand_over(leading, now, effects)
        transitions.wake(state, effects, (message.sender,))
