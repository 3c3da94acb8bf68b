"""A ledger partition in memory."""

from collections.abc import Sequence

from tests.support.samples.transactions import identity
from trizone.cluster import ledger
from trizone.cluster.ledger import ItemLocation, Row
from trizone.cluster.requests.call import Call
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import encode_table
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.state.writes.decisions import Answer, Propose
from trizone.storagenode.storage.lmdb_store import LmdbStore, memory_store

NOW = 1_800_000_000_000
ONE, A, B = identity("transaction"), identity("a"), identity("b")
PAYLOAD = identity("payload")
ITEMS = (ItemLocation(7, b"h" * 16 + b"key"), ItemLocation(8, b"i" * 16))


class LedgerPartition:
    """The ledger's only partition."""

    def __init__(self, store: LmdbStore | None = None) -> None:
        self._partition = PartitionMachine(memory_store() if store is None else store)
        self._position = 0
        self._apply(commands.encode_schema(encode_table(ledger.ledger_table(0.0))))

    def _apply(self, payload: bytes) -> None:
        self._position += 1
        self._partition.apply([Entry(1, self._position, payload, NORMAL)])

    def do(self, operation: storage_pb2.Put | storage_pb2.Update | storage_pb2.Delete) -> Row | None:
        """Write, and the row that was in the way, if any."""
        request = storage_pb2.Request(**{type(operation).__name__.lower(): operation})
        decision = self._partition.decide(request, NOW, self._position + 1)
        reply = storage_pb2.Reply()
        if isinstance(decision, Propose):
            self._apply(decision.payload)
        elif isinstance(decision, Answer) and isinstance(decision.reply, storage_pb2.Failure):
            reply.failure.CopyFrom(decision.reply)
        return ledger.conflicting_row(reply)

    def row(self) -> Row | None:
        return ledger.row_of(self._partition.get(ledger.look(ONE)).item)

    def commit(self, attempt: bytes = A, now: int = NOW) -> Row | None:
        return self.do(ledger.commit(ONE, attempt, PAYLOAD, ITEMS, (5, 0), now))

    def refuse(self, attempt: bytes = A) -> Row | None:
        return self.do(ledger.refuse(ONE, attempt, NOW))

    # --- as `SettlementCaller` ---

    async def call(self, call: Call) -> storage_pb2.Reply:
        operation = call.operation
        if isinstance(operation, storage_pb2.Get):
            return storage_pb2.Reply(item=self._partition.get(operation))
        assert isinstance(operation, storage_pb2.Update)
        if (row := self.do(operation)) is None:
            return storage_pb2.Reply(write=storage_pb2.WriteReply())
        item = self._partition.get(ledger.look(row.transaction)).item
        return storage_pb2.Reply(failure=storage_pb2.Failure(type="ConditionalCheckFailedException", item=item))

    async def call_all(self, calls: Sequence[Call]) -> list[storage_pb2.Reply | ApiError]:
        return [await self.call(call) for call in calls]
