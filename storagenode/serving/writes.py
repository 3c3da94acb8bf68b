"""Admits and decides writes on a leader, and queues their entries and replies."""

from __future__ import annotations

from collections.abc import Callable
from weakref import WeakSet

from trizone.cluster.failures import failure_of
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.tasks import Tasks
from trizone.dynamo.errors import reply_trimmed
from trizone.storagenode.log.errors import LogCorrupt, LogTrimmed
from trizone.storagenode.log.reader import EntryReader
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.pending_answers import PendingAnswers
from trizone.storagenode.replicas.space_pressure import Pressure
from trizone.storagenode.requests import Responder
from trizone.storagenode.serving.parts import Defer, responder_of_next
from trizone.storagenode.space.admission import grows_data
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.commands.encrypted import decrypt_payload
from trizone.storagenode.state.partition import Propose, Repeat
from trizone.storagenode.state.writes.deduplication import reply_from
from trizone.storagenode.storage.errors import StoreError

ENTRY_BYTES = 512
"""The memory that an entry in flight takes besides its payload."""
PARTITION_BYTES_MAX = 8 << 20
NODE_BYTES_MAX = 32 << 20
"""Writes wait while a partition's uncommitted entries, those of all, or the log's unflushed ones have this size."""


class WriteHandler:
    """The write path of all replicas of a node."""

    def __init__(
        self,
        clock: Clock,
        tasks: Tasks,
        log: EntryReader,
        pressure: Pressure,
        find: Callable[[int], HostedReplica | None],
        unflushed_bytes: Callable[[], int],
    ) -> None:
        self._find = find
        self._clock = clock
        self._tasks = tasks
        self._log = log
        self._pressure = pressure
        self._unflushed_bytes = unflushed_bytes
        self._writing: WeakSet[PendingAnswers] = WeakSet()
        self._bytes = 0  # at least what waits; counted anew when it reaches the limit

    def has_room(self, hosted: HostedReplica) -> bool:
        """Whether a write may be decided now, or has to wait for earlier ones."""
        if self._bytes >= NODE_BYTES_MAX:
            self._writing = WeakSet(each for each in self._writing if each.size)
            self._bytes = max(sum(each.size for each in self._writing), self._unflushed_bytes())
        if self._bytes < NODE_BYTES_MAX and hosted.answers.size < PARTITION_BYTES_MAX:
            return True
        if (schema := hosted.partition.schema) is not None and schema.internal:
            return True  # the ledger's rows commit and settle transactions
        # A refusal need not wait.
        return not hosted.replica.may_write() or self._pressure.refusal(hosted, grows=True) is not None

    def write(self, hosted: HostedReplica, responder: Responder, defer: Defer) -> bool:
        """Answer the next calls of a request, or queue their entry and return True. Raises CorruptItem, StoreBroken."""
        request = responder.request
        if not hosted.replica.may_write():
            responder.refuse(hosted.not_serving())
            return False
        if self._pressure.limits_writes and (
            refusal := self._pressure.refusal(hosted, grows=grows_data(request, hosted.partition.schema))
        ):
            responder.refuse(refusal)
            return False
        wall_ms = int(self._clock.wall() * 1000)
        position = hosted.next_position
        decision = hosted.partition.decide(request, wall_ms, position, responder.first)
        responder = responder_of_next(decision.calls, responder, defer)
        if isinstance(decision, Propose):
            hosted.payloads.append(decision.payload)
            size = len(decision.payload) + ENTRY_BYTES
            hosted.answers.expect(position, (responder, decision.reply), size=size)
            self._writing.add(hosted.answers)
            self._bytes += size
            return True
        if isinstance(decision, Repeat):
            self._tasks.essential(self._repeat(hosted, decision.position, decision.operation_id, responder))
            return False
        if decision.after and hosted.answers.join(decision.after, responder, decision.reply):
            return False
        if hosted.holds_lease():  # nothing needs applying: the decision saw the writes in flight
            responder.write(decision.reply)
        else:
            # A reply without a log entry reveals the item's current state, so it needs the lease, like a strong read.
            responder.refuse(hosted.not_serving())
        return False

    async def _repeat(self, hosted: HostedReplica, position: int, operation_id: int, responder: Responder) -> None:
        """Answer a retried write from its entry, which is in an ancestor's log if it precedes a split."""
        owner = hosted
        while (birth := owner.partition.lineage.birth) is not None and position <= birth.position:
            if (parent := self._find(birth.parent)) is None:
                break
            owner = parent
        if owner.partition.applied.position < position:  # the ancestor lags here, so its entry may be another
            responder.refuse(hosted.not_serving())
            return
        try:
            (entry, *_) = await self._log.read(owner.partition_id, position, 1)
        except (LogTrimmed, LogCorrupt):
            if hosted.dropped:
                responder.refuse(hosted.not_serving())
            else:
                responder.write(failure_of(reply_trimmed()))
            return
        try:
            payload = decrypt_payload(entry.payload, hosted.store.keys)
        except StoreError:
            responder.refuse(hosted.not_serving())
            return
        responder.write(reply_from(commands.decode(payload), operation_id))
