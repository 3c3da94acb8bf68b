"""Keeps a region that *went back*, because it was restored from an older copy, from undoing a journal's commits.

The regions compare the flush counts of their copies as storage nodes do (`trizone/replication/roll_call.py`), and each
generation of a copy is one run. The question is a pre-vote for epoch 0: every release refuses that, and names its own
epoch. The short wait for the third region begins with the first answer. A region that may alone have acknowledged
writes is awaited without a limit (`trizone/replication/partners.py`), unless an operator gives it up.

A node that has lost data is replaced, but a journal's voters are fixed. So the copy is marked, and recovers:

1. It waits for both other regions, however long that takes, and adopts their epochs. It may have voted in those.
2. It then acknowledges entries, but its votes count only in a unanimous election.
3. It submits a barrier, which follows all that it has ever acknowledged. Once it has committed that, the mark goes.
"""

import logging
import math
from collections.abc import Callable
from functools import partial
from typing import Final

from trizone.cluster.catalog import convert
from trizone.cluster.wire import regions_pb2
from trizone.dynamo.link_states import ACCEPT_COMMAND
from trizone.dynamo.table import Table
from trizone.replication import partners
from trizone.replication.election import Doubt
from trizone.replication.messages import VoteRequest
from trizone.replication.roll_call import RUN_BITS, WAIT_SECONDS, RollCall, heard_of_receiver
from trizone.replicator.strong.context import JournalContext
from trizone.replicator.strong.log import JournalLog
from trizone.replicator.strong.store import marked, skipped_to
from trizone.replicator.strong.voter import EPOCHS_SKIPPED, TIMING, JournalVoter

WENT_BACK: Final = "This region was restored from an older copy"
CONTRADICTED: Final = (
    "The table's other regions have lost writes that this one has, and have gone on without them: "
    "keep those writes with `trizone regions detach` here, and then dissolve the table there"
)
AWAITED_AFTER_S: Final = 8.0
"""How long a region is silent before it is reported as awaited. The short wait and an election fit into it."""

_log = logging.getLogger(__name__)


class _LastingDoubt(Doubt):
    """A doubt that the core cannot end: the copy may have acknowledged more than its leader knows to be committed."""

    @property
    def holds(self) -> bool:
        return True

    @holds.setter
    def holds(self, _: bool) -> None:
        pass

    def needs_all(self, ally: int, out: frozenset[int], now: float) -> bool:  # noqa: ARG002
        return True


class JournalRollCall:
    """The roll call of one generation, through which all its messages pass. `send` takes a region and a message."""

    def __init__(
        self,
        context: JournalContext,
        table: Table,
        log: JournalLog,
        voter: JournalVoter,
        send: Callable[[str, regions_pb2.JournalMessage], None],
    ) -> None:
        assert table.journal is not None
        head = log.store.head
        self._clock, self._name, self._log, self._voter, self._send = context.clock, table.name, log, voter, send
        self._peers = dict(zip(table.journal.voters, table.journal.regions, strict=True))
        del self._peers[head.voter]
        self._region, self._ticks = context.settings.region, context.ticks
        self._counts = RollCall(head.generation, head.flushes, log.heard, self._log_evidence)
        self._counts.is_waiting, self._counts.wait_s = True, WAIT_SECONDS
        self._deadline = math.inf  # of the short wait
        self._unknown_epochs = dict(self._peers) if head.went_back else {}  # the peers that a marked copy awaits
        self._told = dict.fromkeys(self._peers, head.flushes)  # the count in the last message to each peer
        self._heard_at = dict.fromkeys(self._peers, self._clock.boottime())
        self._awaited_by = dict.fromkeys((head.voter, *self._peers), 0)  # whom each voter awaits without a limit
        self._silent = 0  # the peer that is silent while the other answers and nobody leads
        self._given_up = 0  # that peer, once an operator has ended the wait for it
        self._barrier = regions_pb2.JournalEntry(id=context.new_id(), region=context.settings.region)
        voter.core.doubt = _LastingDoubt() if head.went_back else self._counts.new_doubt()
        if head.went_back and head.given_up:  # it has started over since the loss was accepted
            self._stop_waiting()
        if (
            head.generation >> RUN_BITS == 1 and not head.went_back
        ):  # a new copy has missed nothing in the region's earlier restores
            log.old_copy = self._ticks.stored.old_copy

    @property
    def is_admitted(self) -> bool:
        """Whether the voter may take full part in consensus."""
        return self._may_vote and not (self._log.is_ending or self._voter.core.is_contradicted)

    @property
    def awaited_region(self) -> str:
        """The silent region for which this one or the third waits without a time limit, or ""."""
        is_awaited = self._silent and not self._given_up and self._silent in self._awaited_by.values()
        return self._peers[self._silent] if is_awaited else ""

    @property
    def refusal(self) -> str:
        """What the region needs after a possible loss of data, or "" if there is none."""
        if self._voter.core.is_contradicted:
            return CONTRADICTED
        if not (region := self.awaited_region):
            return self._recovery
        advice = (
            f"The table waits for {region}, which may alone have acknowledged writes: start that region, or give those "
            f"writes up with `{ACCEPT_COMMAND} {self._region} --without {region}`"
        )
        return f"{self._recovery}. {advice}" if self._recovery else advice

    @property
    def _recovery(self) -> str:
        """What a marked copy needs next, or "" without a mark."""
        if not self._log.store.head.went_back:
            return ""
        if self._unknown_epochs:
            return f"{WENT_BACK}, and needs an answer from {' and '.join(self._unknown_epochs.values())} to vote again"
        if not self._voter.leader:
            return f"{WENT_BACK}, and needs both {' and '.join(self._peers.values())} to elect a leader"
        return f"{WENT_BACK}, and is catching up with the table's journal"

    @property
    def _may_vote(self) -> bool:
        return not self._unknown_epochs and self._counts.admits(self._voter.core)

    def add_counts(self, message: regions_pb2.JournalMessage) -> None:
        """Put the flush counts into an outgoing message, and who is out, awaited or given up."""
        self._told[message.to_voter] = self._counts.flushes = self._log.store.head.flushes
        message.flush_counts = self._counts.flush_counts(message.to_voter)
        message.is_out = message.to_voter in self._voter.core.out
        if self._silent:
            message.awaited, message.given_up = self._awaited_by[message.from_voter], self._given_up

    def tick(self) -> None:
        """Ask the regions that have not answered, or stop waiting for them, and tell the others of new flushes."""
        head, now = self._log.store.head, self._clock.boottime()
        self._distrust_old_copy()
        self._end_short_wait(now)
        self._find_awaited(now)
        for peer, region in self._peers.items():
            if peer in self._unknown_epochs or not (peer in self._counts.answered or self._may_vote):
                question = convert.vote_request_to_wire(0, VoteRequest(head.voter, peer, 0, 0, 0, pre=True))
                self._send(region, regions_pb2.JournalMessage(vote_request=question))
            elif self._told[peer] < head.flushes or not self._voter.leader:  # two followers exchange nothing else
                self._send(region, regions_pb2.JournalMessage())
        if self._log.went_back and self.is_admitted:
            self._voter.submit(self._barrier)

    def hear(self, message: regions_pb2.JournalMessage) -> bool:
        """Compare the counts of an incoming message, and return whether it may be used."""
        head, peer = self._log.store.head, message.from_voter
        if message.to_voter != head.voter or peer not in self._peers or self._log.is_ending:
            return False
        if not self._counts.hear(peer, message.flush_counts):
            if self._counts.has_forgotten:
                self._log.end_with(partial(marked, heard=heard_of_receiver(message.flush_counts)))
            elif message.WhichOneof("content"):  # the sender is behind, which the counts will prove to it
                self._send(self._peers[peer], regions_pb2.JournalMessage())
            return False
        self._distrust_old_copy()
        self._heard_at[peer], self._awaited_by[peer] = self._clock.boottime(), message.awaited
        if peer == self._log.given_up:
            self._log.given_up = 0
            self._log.save()
        if peer == self._silent:
            self._silent = self._given_up = 0
        elif message.given_up and message.given_up == self._silent and not self._given_up:
            self.accept_loss()
        if message.HasField("vote") and message.generation == head.generation:
            self._counts.answered.add(peer)
            # Only a marked copy adopts an early answer's epoch. That flush could hide a loss from the next run.
            if self._unknown_epochs.pop(peer, None):
                return True
        if message.HasField("vote_request"):
            if head.went_back:  # its log is too old to tell whether the candidate's record is the newer one
                message.vote_request.voter_is_out = False
            # A contradicted copy has forgotten nothing, so it may vote. A marked peer's vote counts only with its own.
            return self._may_vote or not message.vote_request.epoch
        return self.is_admitted and not (message.is_out and self._discard_given_up(message))

    def accept_loss(self) -> None:
        """Go on without `awaited_region`, which there must be, and tell the third region to do the same."""
        _log.warning("an operator lets the journal of %s go on without %s", self._name, self._peers[self._silent])
        core, self._given_up = self._voter.core, self._silent
        self._stop_waiting()
        self._log.given_up = self._given_up
        self._log.out = core.out = frozenset({self._given_up})
        self._voter.skip_epochs()

    def _stop_waiting(self) -> None:
        self._unknown_epochs.clear()
        self._counts.is_waiting = False
        self._voter.core.doubt = Doubt()

    def skip_trimmed(self, message: regions_pb2.JournalMessage) -> None:
        """Continue the copy where the leader's begins, after the voter has rejected the Append in this message.

        Only what all regions have applied is trimmed, so this proves a loss too.
        """
        append = message.append
        self._log_evidence(f"it lacks position {append.previous_position}, which the leader has trimmed")
        self._log.end_with(partial(skipped_to, position=append.previous_position, epoch=append.previous_epoch))

    def committed(self, entry: regions_pb2.JournalEntry) -> None:
        """Remove the copy's mark if this entry, which is committed and durable here, is its barrier."""
        if self._log.went_back and entry.id == self._barrier.id:
            _log.info("this region has caught up with the journal of %s, and votes again", self._name)
            self._voter.core.doubt = Doubt()
            self._log.went_back = False
            self._log.save()

    def _distrust_old_copy(self) -> None:
        """Wait for both other regions if this one has turned out to be an old copy, which may miss who was out."""
        if self._ticks.stored.old_copy > self._log.old_copy:
            partners.distrust_all(self._voter.core)
            self._log.out, self._log.old_copy = self._voter.core.out, self._ticks.stored.old_copy

    def _discard_given_up(self, message: regions_pb2.JournalMessage) -> bool:
        """Return whether the message replaces entries that an operator has given up, and have the table refilled.

        The table may have applied them, although the head does not show them as committed.
        """
        core, append = self._voter.core, message.append
        if append.epoch < core.epoch or core.epoch_at(append.previous_position) != append.previous_epoch:
            return False
        replacing = (each for each in append.entries if core.epoch_at(each.position) not in (None, each.epoch))
        entry = next(replacing, None)
        if entry is None or entry.position <= core.commit:  # the voter reports a contradiction itself
            return False
        if entry.epoch // EPOCHS_SKIPPED == core.log.last_epoch // EPOCHS_SKIPPED:
            return False
        if entry.position <= append.commit:  # otherwise the leader sends it again
            self._log.end_with(partial(skipped_to, position=entry.position, epoch=entry.epoch))
        return True

    def _end_short_wait(self, now: float) -> None:
        """End the wait for answers once it is needless, or has lasted long enough since the first one."""
        counts, core = self._counts, self._voter.core
        if not counts.is_waiting or not counts.answered:
            return
        self._deadline = min(self._deadline, now + counts.wait_s)
        if counts.admits(core):
            counts.is_waiting = False
        elif now >= self._deadline:
            counts.is_waiting = False
            core.doubt.wait_s = 0.0  # or an election would wait for the same region again

    def _find_awaited(self, now: float) -> None:
        """Note whether one region is silent while the other answers and nobody leads, and whether this one needs it."""
        core = self._voter.core
        if self._voter.leader:  # two followers may be silent for good
            self._heard_at = dict.fromkeys(self._peers, now)
        peer, other = sorted(self._peers, key=self._heard_at.__getitem__)
        is_silent = now - self._heard_at[peer] > AWAITED_AFTER_S and now - self._heard_at[other] < TIMING.election_max
        self._silent = peer if is_silent else 0
        if self._given_up != self._silent:
            self._given_up = 0
        is_needed = isinstance(core.doubt, _LastingDoubt) or self._silent in partners.awaited(core, now)
        self._awaited_by[core.replica] = self._silent if is_needed else 0

    def _log_evidence(self, evidence: str) -> None:
        """Log the evidence, but not as a warning: a deposed owner gets some too, and then fails to mark the copy."""
        _log.info("this replicator's view of the journal of %s is out of date: %s", self._name, evidence)
