"""Feeds one replica's Raft core, and performs the core's `Effects` in the prescribed order.

The core (`Replica`) only decides.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, Protocol

from trizone.replication.effects import NOTHING, Effects
from trizone.replication.messages import Append, AppendReply, Message, VoteRequest
from trizone.replication.replica import Replica
from trizone.storagenode.core.log_errors import LogContradicted
from trizone.storagenode.replicas.cold_commits import ApplyingReplica, ColdCommits
from trizone.storagenode.replicas.context import ReplicaContext, ReplicaEvents
from trizone.storagenode.replicas.replacing.sources import needs_state_of
from trizone.storagenode.state.commands.encrypted import is_encrypted, may_show_items


class DrivenReplica(ApplyingReplica, Protocol):
    """The part of `HostedReplica` that its driver needs."""

    partition_id: int
    replica: Replica
    nodes: dict[int, int]

    def role_changed(self, *, has_stepped_down: bool) -> None:
        """Act on a new role, or a new leader."""


class RaftDriver:
    """Writes the core's entries to the node's log, sends its messages, and queues what it commits."""

    def __init__(
        self,
        hosted: Callable[[], DrivenReplica],
        context: ReplicaContext,
        events: ReplicaEvents[Any],
        cold_commits: ColdCommits,
    ) -> None:
        self._hosted = hosted
        self._partition_id, self._replica = hosted().partition_id, hosted().replica
        self._nodes, self._queue = hosted().nodes, hosted().applying
        self._context = context
        self._events = events
        self._cold_commits = cold_commits
        self.steps = 0  # how often the core has had effects
        self.led_epoch = 0  # the last epoch in which it led
        self._leads = False
        self._reported_commit = 0

    def step(self, message: Message) -> None:
        """Process a message from another replica."""
        self.perform(self._replica.step(message, self._context.clock.boottime()))
        if isinstance(message, VoteRequest) and needs_state_of(self._replica, message):
            self._events.install(self._hosted(), message.sender)

    def step_append(self, append: Append, framed: bytes, reply: Callable[[AppendReply | None], None]) -> None:
        """Process a leader's Append. `framed`: its entries as encoded on the wire, which is also the log's format.

        `reply` is called once: with the acknowledgement after the flush, or at once with None if there is none.
        """
        effects = self._replica.step(append, self._context.clock.boottime())
        answers = [message for message in effects.send_after_flush if isinstance(message, AppendReply)]
        has_all_entries = len(effects.append) == len(append.entries)
        self.perform(effects, framed if has_all_entries else None)
        if answers:
            self._context.flusher.after_flush(partial(reply, answers[0]))
        else:
            reply(None)
            if self._replica.is_contradicted:
                self._context.tasks.fail(LogContradicted(self._partition_id))

    def log_flushed(self, position: int, epoch: int) -> None:
        """Report to the core that this replica's log is durable up to `position`. The flusher calls it."""
        if self._hosted() is not None:  # a flush may outlast a dropped replica
            self.perform(self._replica.flushed(position, epoch))

    def note_leadership(self) -> bool:
        """Record that the replica leads its present epoch, and return whether that is news."""
        before, self.led_epoch = self.led_epoch, self._replica.epoch
        return before != self.led_epoch

    def perform(self, effects: Effects, framed: bytes | None = None) -> None:
        """Perform the core's effects in order. `framed`: the encoded `effects.append`, if available."""
        context, events, hosted = self._context, self._events, self._hosted()
        context.touched.add(self._partition_id)
        if effects is not NOTHING:
            self.steps += 1
        elif self._replica.role != "leader":  # a follower's flushes and applies mostly end here
            events.watch(hosted)
            return
        if effects.save is not None or effects.covered is not None or effects.membership_changed or effects.append:
            self._record(effects, framed)
        for message in effects.send_at_once:
            events.send(hosted, message)
        for peer in effects.wake_peers:
            events.wake(hosted, peer)
        if effects.append:  # after waking the peers, whose path is slower
            last = effects.append[-1]
            context.flusher.appended(self, last.position, last.epoch)
        for message in effects.send_after_flush:
            if not isinstance(message, AppendReply):  # those leave with their batch: `step_append`
                context.flusher.after_flush(partial(events.send, hosted, message))
        if effects.apply:
            if hosted.store.pages.checks_due or self._queue.held or self._queue.gatherers:
                self._cold_commits.hold(hosted, effects.apply, self._queue.commit)
            else:
                self._queue.commit(effects.apply)
        if effects.role_changed:
            was_leader, self._leads = self._leads, self._replica.role == "leader"
            hosted.role_changed(has_stepped_down=was_leader and not self._leads)
        if effects.load is not None:
            events.load(hosted, *effects.load)
        if effects.install is not None:
            events.install(hosted)
        if self._replica.role == "leader" and self._replica.commit != self._reported_commit:
            self._reported_commit = self._replica.commit
            events.committed(hosted)
        events.watch(hosted)

    def _record(self, effects: Effects, framed: bytes | None) -> None:
        """Append to the log what the effects make durable, and note new members."""
        context = self._context
        if effects.save is not None:
            context.log.append_hard_state(self._partition_id, effects.save)
        if (covered := effects.covered) is not None:  # a snapshot was installed; with `restarts`, it replaces the log
            log = context.log.restart_partition if covered.restarts else context.log.append_snapshot
            log(self._partition_id, covered.epoch, covered.position)
            if covered.restarts and covered.membership.voters:
                context.log.append_membership(self._partition_id, covered.position, covered.membership.encode())
        if effects.append:
            # Record that the disk holds unencrypted or encrypted items before any of them is written.
            if context.plain.is_watched and any(map(may_show_items, effects.append)) and context.plain.found():
                context.flusher.before_next_write(context.plain.remove_marker)
            if not context.guard.is_set and any(map(is_encrypted, effects.append)):
                context.guard.set()
            context.log.append_entries(self._partition_id, effects.append, framed)
        if effects.membership_changed:
            for member in self._replica.membership.members:
                if member.node:
                    self._nodes.setdefault(member.replica, member.node)
            self._events.members_changed(self._hosted())
