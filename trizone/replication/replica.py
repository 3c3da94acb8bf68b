"""The entry point of Raft: the state machine of one replica. README.md draws its states.

The host, or *shell*, calls a `Replica` for each event: a message, a timer, a proposal, a flush or an apply. Each call
returns the `Effects` to perform. The state in memory changes at once, but votes and acknowledgements wait for the
flush. An epoch is Raft's term, and a position is its log index.

Invariants (each is asserted here, or checked by the property tests after every step):
- The epoch never falls. In one epoch the replica votes for one candidate, and flushes the vote before sending it.
- applied <= applying <= min(commit, durable), so every applied entry is in the local log after any crash.
- Entries up to `commit` are never replaced.
- A leader counts copies only to commit entries of its own epoch. Older entries commit with them.
- Up to `matched`, a follower's log equals that of its epoch's leader. It accepts no commit position beyond that.
- Entries before the log's first position are committed and in a snapshot. A replica that has not applied them *lacks
  its state*: it votes and acknowledges, since its log is intact, but it neither campaigns nor applies.

`durable` is the last flushed position, and `applying` the last one given to the shell to apply. `leading` is set only
on a leader, and `ballot` only during a campaign. `transitions.finish` builds the effects, and adds the entries that can
now be applied.
"""

from collections.abc import Sequence
from functools import cached_property

from trizone.replication import following, transitions
from trizone.replication.effects import Effects, EffectsBuilder
from trizone.replication.elections import Elections
from trizone.replication.messages import NORMAL, Append, AppendReply, Entry, HandOver, Message, VoteReply, VoteRequest
from trizone.replication.reconfiguration import Reconfiguration
from trizone.replication.sending import Sending
from trizone.replication.snapshots import SnapshotRules
from trizone.replication.state import MEMORY_BYTES, Role, State

__all__ = ["MEMORY_BYTES", "Replica", "Role"]


class Replica(State):
    """The consensus state machine of one replica: its `State`, and the parts that hold the rules.

    Each part is created on first use and refers back to the replica. The shell also calls the parts directly.
    """

    elections = cached_property(Elections)
    sending = cached_property(lambda replica: Sending(replica, replica.elections))
    reconfiguration = cached_property(Reconfiguration)
    snapshots = cached_property(SnapshotRules)

    def release_parts(self) -> None:
        """Break the reference cycles with the parts, so that a dropped replica is freed without the garbage collector.

        The parts have no state, and any later use creates them again.
        """
        _ = self.elections, self.sending, self.reconfiguration, self.snapshots  # `del` fails on a part not yet created
        del self.elections, self.sending, self.reconfiguration, self.snapshots

    def tick(self, now: float) -> Effects:
        """Run the timer that is due at `now` (see `deadline`). A call at any other time is harmless."""
        effects = EffectsBuilder()
        if self.leading is not None:
            self.elections.tick_leader(self.leading, now, effects)
        elif self.election_deadline is not None and now >= self.election_deadline:
            if self.hears_leader(now):
                # The leader is alive. From here on the node's heartbeats watch it, so no timer is needed.
                self.ballot, self.election_deadline = None, None
            else:
                self.elections.start_pre_vote(now, effects)
        return transitions.finish(self, effects)

    def step(self, message: Message, now: float) -> Effects:
        """Process one message from another replica of the partition.

        The sender need not be a known member, because it may have a later membership than this replica.
        """
        effects = EffectsBuilder()
        if message.to != self.replica:
            return transitions.finish(self, effects)
        match message:
            case Append():
                following.step_append(self, message, now, effects)
            case AppendReply():
                self.sending.step_append_reply(message, now, effects)
            case VoteRequest(pre=True):
                self.elections.step_pre_vote(message, now, effects)
            case VoteRequest():
                self.elections.step_vote_request(message, now, effects)
            case VoteReply():
                self.elections.step_vote_reply(message, now, effects)
            case HandOver():
                if self.follows(message.epoch) and self.leader == message.sender and self.elections.may_campaign():
                    self.elections.campaign(now, effects, ordered=True)
        return transitions.finish(self, effects)

    def commit_heard(self, position: int, epoch: int) -> Effects:
        """Adopt the commit position from a heartbeat of the leader of `epoch`, if this replica follows it."""
        effects = EffectsBuilder()
        if self.follows(epoch):
            transitions.adopt_commit(self, position)
        return transitions.finish(self, effects)

    def commit_recalled(self, position: int, epoch: int) -> Effects:
        """Commit an entry that this replica had applied before it restarted, and all before it, if the log has it."""
        if self.log.epoch_at(position) == epoch:
            self.matched = max(self.matched, position)
            transitions.commit_to(self, position)
        return transitions.finish(self, EffectsBuilder())

    def propose(self, payloads: Sequence[bytes], now: float) -> Effects:  # noqa: ARG002
        """Append commands to the log, from `last_position` + 1 on. Call it only while `may_write` or `begins_log`."""
        assert self.may_write() or self.begins_log, "only a serving leader proposes"
        effects = EffectsBuilder()
        first = self.log.last_position + 1
        transitions.append_own(
            self, [Entry(self.epoch, first + index, payload, NORMAL) for index, payload in enumerate(payloads)], effects
        )
        return transitions.finish(self, effects)

    def flushed(self, position: int, epoch: int) -> Effects:
        """Record that the local log is durable up to the entry at `position`, whose epoch is `epoch`.

        Position and epoch identify a log prefix, so a flush of entries that have since been replaced is ignored.
        """
        effects = EffectsBuilder()
        if position > self.durable and self.log.epoch_at(position) == epoch:
            self.durable = position
            transitions.advance_commit(self, effects)
        return transitions.finish(self, effects)

    def applied_to(self, position: int) -> Effects:
        """Record that the shell has applied all entries up to `position`. This may let a new leader serve."""
        assert position <= self.applying, "applied what was not handed out"
        effects = EffectsBuilder()
        if position > self.applied:
            served = self.may_write()
            self.applied = position
            effects.role_changed = self.may_write() != served
            transitions.trim_memory(self)
        return transitions.finish(self, effects)

    def loaded(self, entries: Sequence[Entry]) -> Effects:
        """Take the entries that the shell read for `Effects.load`. Pass none to have the read requested again.

        Entries that a snapshot has since covered, or that were loaded for a replaced state, are ignored.
        """
        effects = EffectsBuilder()
        self.is_loading = False
        if entries and entries[0].position == self.applying + 1 and not self.snapshot_need.lacks_state:
            assert entries[-1].position <= min(self.commit, self.durable), "loaded what is not committed"
            assert self.log.epoch_at(entries[-1].position) == entries[-1].epoch, "the node's log and the core disagree"
            effects.apply = tuple(entries)
            self.applying = entries[-1].position
        return transitions.finish(self, effects)
