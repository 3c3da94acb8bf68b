"""Keeps a region that *went back*, because it was restored from an older copy, from undoing a journal's commits.

The regions compare the flush counts of their copies as storage nodes do (`trizone/replication/roll_call.py`). Each
generation of a copy is one run. Its voter takes no message until both other regions have answered, or one has and
`journal_roll_call_seconds` have passed. The question is a pre-vote for epoch 0: every release refuses that, and names
its own epoch.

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
from trizone.dynamo.table import Table
from trizone.replication.election import Doubt
from trizone.replication.messages import VoteRequest
from trizone.replication.roll_call import RollCall, heard_of_receiver
from trizone.replicator.strong.context import JournalContext
from trizone.replicator.strong.log import JournalLog
from trizone.replicator.strong.store import marked, skipped_to
from trizone.replicator.strong.voter import JournalVoter

WENT_BACK: Final = "This region was restored from an older copy"
CONTRADICTED: Final = (
    "The table's other regions have lost writes that this one has, and have gone on without them: "
    "keep those writes with `trizone regions detach` here, and then dissolve the table there"
)

_log = logging.getLogger(__name__)


class _LastingDoubt(Doubt):
    """A doubt that the core cannot end: the copy may have acknowledged more than its leader knows to be committed."""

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
        self._counts = RollCall(head.generation, head.flushes, log.heard, self._log_evidence)
        self._awaited = dict(self._peers)
        self._wait_s = math.inf if head.went_back else context.settings.journal_roll_call_seconds
        self._deadline = math.inf
        self._told = dict.fromkeys(self._peers, head.flushes)  # the count in the last message to each peer
        self._barrier = regions_pb2.JournalEntry(id=context.new_id(), region=context.settings.region)
        # The ordinary doubt covers counts that no peer had saved.
        voter.core.doubt = _LastingDoubt() if head.went_back else Doubt(holds=True, wait_s=self._wait_s)

    @property
    def is_admitted(self) -> bool:
        """Whether the voter may take full part in consensus."""
        return not (self._awaited or self._log.is_ending or self._voter.core.is_contradicted)

    @property
    def missing_region(self) -> str:
        """The region that is awaited after the other has answered, or ""."""
        return next(iter(self._awaited.values())) if len(self._awaited) == 1 else ""

    @property
    def refusal(self) -> str:
        """What the region needs after a loss of data, or "" if none is known."""
        if self._voter.core.is_contradicted:
            return CONTRADICTED
        if not self._log.store.head.went_back:
            return ""
        if self._awaited:
            return f"{WENT_BACK}, and needs an answer from {' and '.join(self._awaited.values())} to vote again"
        if not self._voter.leader:
            return f"{WENT_BACK}, and needs both {' and '.join(self._peers.values())} to elect a leader"
        return f"{WENT_BACK}, and is catching up with the table's journal"

    def add_counts(self, message: regions_pb2.JournalMessage) -> None:
        """Put the flush counts into an outgoing message."""
        self._told[message.to_voter] = self._counts.flushes = self._log.store.head.flushes
        message.flush_counts = self._counts.flush_counts(message.to_voter)

    def tick(self) -> None:
        """Ask the regions that have not answered, or stop waiting for them, and tell the others of new flushes."""
        head = self._log.store.head
        if self._awaited and self._clock.boottime() >= self._deadline:
            _log.warning("the journal of %s goes on without an answer from %s", self._name, self.missing_region)
            self._awaited.clear()
            self._voter.core.doubt.end()
        for peer, region in self._peers.items():
            if peer in self._awaited:
                question = convert.vote_request_to_wire(0, VoteRequest(head.voter, peer, 0, 0, 0, pre=True))
                self._send(region, regions_pb2.JournalMessage(vote_request=question))
            elif self._told[peer] < head.flushes:  # two followers exchange nothing else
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
        if peer in self._awaited and message.HasField("vote") and message.generation == head.generation:
            del self._awaited[peer]
            self._deadline = self._clock.boottime() + self._wait_s
            # The voter adopts the answer's epoch. In an unmarked copy, that flush could hide a loss from the next run.
            return head.went_back
        if message.HasField("vote_request"):
            # A contradicted copy has forgotten nothing, so it may vote. A marked peer's vote counts only with its own.
            return not self._awaited or not message.vote_request.epoch
        return self.is_admitted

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

    def _log_evidence(self, evidence: str) -> None:
        """Log the evidence, but not as a warning: a deposed owner gets some too, and then fails to mark the copy."""
        _log.info("this replicator's view of the journal of %s is out of date: %s", self._name, evidence)
