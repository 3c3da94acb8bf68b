"""A partition's state machine: evaluates writes on the leader, applies the log on every replica, and serves reads.

Deterministic: it knows its store, the entries of its log and what is passed in, and nothing else. Writes are decided
on the applied state plus the changes in flight. Reads see the applied state alone.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing

from trizone.cluster.requests.older_writes import writes_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expiry import expires_at, is_expired, needle_of
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.projection import project
from trizone.dynamo.table import Table, decode_table, encode_table
from trizone.dynamo.values import dump, load
from trizone.replication.messages import Entry
from trizone.storagenode.state.applying import WriteBatchBuilder, last_delete
from trizone.storagenode.state.changes.readers import load_readers
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.commands.writes import encode_transact
from trizone.storagenode.state.expiry import load_expiry
from trizone.storagenode.state.index_rows import IndexRows
from trizone.storagenode.state.indexes import LocalIndexes, local_indexes_of
from trizone.storagenode.state.items import Items, WriteEffect
from trizone.storagenode.state.lineage import load_lineage
from trizone.storagenode.state.query import PartitionPage, run_slice
from trizone.storagenode.state.regional import Regional
from trizone.storagenode.state.row_agreement import RowSums, runs
from trizone.storagenode.state.stale_reads import StaleReads
from trizone.storagenode.state.transactions.groups import TransactionGroups
from trizone.storagenode.state.transactions.marks import Mark
from trizone.storagenode.state.transactions.steps import Transactions
from trizone.storagenode.state.writes.decisions import Answer, Decision, Propose, Repeat, Result, failure
from trizone.storagenode.state.writes.deduplication import Deduplication, reply_from
from trizone.storagenode.state.writes.evaluation import (
    Changed,
    Outcome,
    Refused,
    decide_delete,
    decide_put,
    decide_update,
)
from trizone.storagenode.state.writes.item_collections import ITEM_COLLECTION_BYTES_MAX
from trizone.storagenode.state.writes.metering import CONFLICT, UNMETERED
from trizone.storagenode.state.writes.multi_writes import MultiWrites
from trizone.storagenode.state.writes.results import unwritten_cost
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import SCHEMA, Applied, Store, WriteBatch

__all__ = ["Answer", "Decision", "PartitionMachine", "Propose", "Repeat"]


class PartitionMachine:
    """One replica's state machine over its store."""

    def __init__(
        self,
        store: Store,
        *,
        item_collection_bytes_max: int = ITEM_COLLECTION_BYTES_MAX,
        stale: StaleReads | None = None,
        parent: PartitionMachine | None = None,
    ) -> None:
        """`parent`: the sealed partition that `store` was just derived from."""
        self._store = store
        self._stale = stale or StaleReads()
        self._stale.forget(store)
        self.items = items = Items(store, item_collection_bytes_max)
        known = Deduplication(store, items.in_flight, None if parent is None else parent.deduplication)
        self.deduplication: Deduplication = known
        self._transactions = Transactions(store, items, known.proposed)
        self._multi_writes = MultiWrites(items, self._transactions.tokens, known)
        self._groups = TransactionGroups(items, self._transactions, known)
        self._last_delete = last_delete(store)
        schema = store.meta(SCHEMA)
        self._applied_schema = None if schema is None else decode_table(schema)
        self._applied_local = local_indexes_of(self._applied_schema)
        self.readers = load_readers(store, self._applied_schema)
        self.expiry = load_expiry(store, self._applied_schema)
        self._index_rows = IndexRows(store, items)
        self._regional = Regional(store, items)
        self._may_have_changes = True
        self._set_schema(self._applied_schema, self._applied_local)
        self.row_sums = RowSums(store.applied().position, store.row_sum())
        self.lineage = load_lineage(store)
        self.split = None if self.lineage.seal is None else self.lineage.seal.split
        self.observers: list[Callable[[WriteBatch], None]] = []
        """Called after each write to the store. They must not raise."""

    def _set_schema(self, schema: Table | None, local: LocalIndexes | None) -> None:
        """Set the schema that requests are validated against."""
        self.schema = schema
        self.items.set_schema(schema, local)

    @property
    def applied_schema(self) -> Table | None:
        """The table's description as of the applied state."""
        return self._applied_schema

    @property
    def applied(self) -> Applied:
        """How far the log is applied, with the counts and the highest stamp of the applied state."""
        return self._store.applied()

    # --- writes, on the leader ---

    def decide(self, request: storage_pb2.Request, wall_ms: int, position: int) -> Decision:
        """Evaluate a write. If the result is a proposal, the caller must propose it immediately, at `position`.

        Raises CorruptItem when the item's row fails its checksum.
        """
        kind = request.WhichOneof("operation")
        if kind == "writes" and request.writes.operation_ids:
            return self._multi_writes.decide(request.writes, 0, wall_ms, position)
        if kind == "prepares":
            return self._groups.prepare(request.prepares, wall_ms, position)
        if kind == "commits":
            return self._groups.commit(request.commits, wall_ms, position)
        if kind == "finish":  # not deduplicated: its effect depends on earlier entries, so a repeat may matter
            return self._transactions.decide(request, wall_ms, position)
        return self._decide_once(request, kind, wall_ms, position)

    def _decide_once(self, request: storage_pb2.Request, kind: str, wall_ms: int, position: int) -> Decision:
        """Evaluate a request with one operation id, unless it is a retry."""
        if joined := self.deduplication.in_flight.get(request.operation_id):
            position_of_first, first = joined
            reply = first if isinstance(first, Result) else reply_from(first, request.operation_id)
            return Answer(reply, position_of_first)
        if (applied_at := self.deduplication.applied.find(request.operation_id)) is not None:
            return Repeat(applied_at)
        if kind == "index_write":
            return self._index_rows.decide(request.index_write, position)
        if kind == "regional_write":
            return self._regional.decide(request.regional_write, wall_ms, position)
        if (
            answered := self.deduplication.unwritten.find(
                request.operation_id, self._store.applied().position, request.request_id
            )
        ) is not None:
            return answered
        if kind == "writes":
            decision: Decision = self._multi_writes.decide(request.writes, request.operation_id, wall_ms, position)
        elif kind in {"batch", "transact"}:  # sent below the feature level, so followers may not know WRITES
            writes = writes_of(request)
            decision = self._multi_writes.decide(writes, request.operation_id, wall_ms, position, encode_transact)
        elif kind == "prepare":
            if inherited := self.deduplication.inherited_answer(request.prepare.single_round_id, self.applied.position):
                return inherited
            decision = self._transactions.decide(request, wall_ms, position)
        else:
            decision = self._decide_single(request, kind, wall_ms, position)
        if isinstance(decision, Answer):
            self.deduplication.unwritten.add(request.operation_id, decision, request.request_id)
        return decision

    def _decide_single(self, request: storage_pb2.Request, kind: str, wall_ms: int, position: int) -> Propose | Answer:
        key: bytes = getattr(request, kind).key
        meter = UNMETERED if request.unmetered else self.items.meter
        if self.items.marks and (conflict := self._transactions.conflict(key)) is not None:
            meter.count_failure(CONFLICT)
            return conflict
        old, resting_on = self.items.current(key)
        if kind == "put":
            outcome: Outcome = decide_put(request.put, old)
        elif kind == "update":
            outcome = decide_update(request.update, old, self.schema)
        else:
            outcome = decide_delete(request.delete, old)
        if isinstance(outcome, Changed):
            effect = self.items.effect(key, old, outcome)
            if isinstance(effect, ApiError):
                return Answer(failure(effect, old.size), self.items.collections.rests_on(key))
            if (throttled := meter.admit(effect.cost)) is not None:
                return Answer(throttled, 0, throttled=True)
            return self._propose(request.operation_id, key, outcome, effect, self.items.next_stamp(wall_ms), position)
        cost = unwritten_cost(key, old, outcome.error if isinstance(outcome, Refused) else None)
        if cost is not None and (throttled := meter.admit(cost)) is not None:
            return Answer(throttled, 0, throttled=True)
        if isinstance(outcome, Refused):
            meter.count_failure(outcome.error.type)
            return Answer(failure(outcome.error, old.size), resting_on)
        reply = storage_pb2.WriteReply(attributes=outcome.attributes, old_size=old.size)
        if self.items.local_indexes is not None:
            reply.collection_size = self.items.collections.size(key)
        return Answer(reply, resting_on)

    def expire(self, key: bytes, wall_ms: int, position: int) -> Propose | None:
        """The delete of an expired item, or None if it has not expired or a transaction holds it.

        `position` is as for `decide`. Raises CorruptItem.
        """
        attribute = "" if self.schema is None else self.schema.ttl_attribute
        if self.items.is_marked(key):
            return None
        old, _ = self.items.current(key)
        time = expires_at(old.body, attribute, needle_of(attribute))
        if time is None or not is_expired(time, wall_ms // 1000):
            return None
        deleted = Changed(None, 0, b"")
        effect = self.items.charge_promised(key, old, deleted)
        return self._propose(
            0, key, deleted, effect, self.items.next_stamp(wall_ms), position, codec.WRITTEN_BY_SERVICE
        )

    def _propose(
        self,
        operation_id: int,
        key: bytes,
        changed: Changed,
        effect: WriteEffect,
        stamp: int,
        position: int,
        flags: int = 0,
    ) -> Propose:
        stored = self.items.put_in_flight(key, changed, effect.growth, stamp, position, flags)
        reply = effect.reply
        self.deduplication.proposed(operation_id, position, reply)
        payload = commands.encode_write(operation_id, key, stored, reply.old_size, reply.SerializeToString())
        return Propose(payload, reply)

    def propose_schema(self, table: Table) -> bytes:
        """The payload that makes `table` the schema. Later requests are validated against it."""
        self._set_schema(table, local_indexes_of(table))
        return commands.encode_schema(encode_table(table))

    def abandon(self) -> None:
        """Discard the changes in flight after losing leadership. Their entries may still commit."""
        self.items.in_flight.abandon()
        self.deduplication.unwritten.clear()
        self._set_schema(self._applied_schema, self._applied_local)

    # --- the log, on every replica ---

    def apply(self, entries: Sequence[Entry]) -> None:
        """Apply committed entries to the store. If the store raises, `applied` shows how far it got."""
        for run in runs(entries):
            self._apply(run)

    def _apply(self, entries: Sequence[Entry]) -> None:
        builder = WriteBatchBuilder(
            self._store,
            self._applied_local,
            self.items.marks,
            self.readers,
            self.expiry,
            self._applied_schema,
            self.lineage,
        )
        before = builder.batch.applied.position
        assert entries[0].position == before + 1, "an entry is skipped or applied twice"
        assert entries[-1].position == before + len(entries), "an entry is skipped or applied twice"
        for entry in entries:
            builder.add(entry)
        batch = builder.finish()
        batch.forget_operation_ids_before = self.deduplication.applied.first_position
        batch.forget_changes_to = self._changes_passed(builder)
        if self._stale.active:
            self._stale.record(self._store, self.schema, batch)
        self._store.write(batch)
        self.row_sums.add(entries[-1].position, self._store.row_sum())
        self._after_apply(builder)
        for observer in self.observers:
            observer(batch)

    def _changes_passed(self, builder: WriteBatchBuilder) -> int:
        """The position up to which change rows may be deleted: all, if no reader is left. 0: there are none."""
        if builder.readers:
            self._may_have_changes = True
            return builder.readers.passed
        if self._may_have_changes:
            left = self._store.rows(layout.CHANGE, layout.prefix_end(layout.CHANGE))
            with closing(left):
                self._may_have_changes = next(left, None) is not None
        return builder.batch.applied.position if self._may_have_changes else 0

    def _after_apply(self, builder: WriteBatchBuilder) -> None:
        row = builder.batch.operation_ids
        if row is not None:
            self.deduplication.applied.add_all(*row)
        self.items.in_flight.applied_to(builder.batch.applied.position)
        self.items.marks.apply(builder.marks.changes)
        self._last_delete = builder.last_delete or self._last_delete
        self._index_rows.applied(builder.sources)
        self._regional.applied(builder.regional)
        self.readers, self.expiry = builder.readers, builder.expiry
        if builder.lineage.seal is not None:
            self.lineage, self.split = builder.lineage, builder.lineage.seal.split
        self.items.observe_stamp(builder.batch.applied.stamp)
        if builder.schema is not None:
            self._applied_schema, self._applied_local = builder.schema, builder.local
            if self.schema is None or self.schema.schema_version < builder.schema.schema_version:
                self._set_schema(builder.schema, builder.local)

    # --- reads, of the applied state ---

    def get(self, request: storage_pb2.Get) -> storage_pb2.ItemReply:
        """GetItem. Raises CorruptItem."""
        if self._stale.active and not request.consistent:
            return _read(request.key, self._stale.view(self._store, self.schema).get(request.key), request.projection)
        return _read(request.key, self._store.get(request.key), request.projection)

    @property
    def marks(self) -> Mapping[bytes, Mark]:
        """The marks of transactions in the applied state, by row key."""
        return self.items.marks.applied

    def transact_get(self, request: storage_pb2.TransactGet) -> storage_pb2.TransactGetReply:
        """This partition's part of TransactGetItems, all at one moment. Raises CorruptItem."""
        reply = storage_pb2.TransactGetReply()
        for get in request.gets:
            stored = self.items.applied_row(get.key)
            version = self._last_delete if stored is None else codec.header_of(stored).position
            marked = get.key in self.items.marks.applied
            item = None if request.versions_only else _read(get.key, stored, get.projection)
            reply.reads.add(item=item, version=version, marked=marked)
        return reply

    def query_slice(self, request: storage_pb2.Query, page: PartitionPage) -> bool:
        """Evaluate some more rows into `page`; whether the page is finished. Raises CorruptItem."""
        assert self.schema is not None, "a partition without a schema serves nothing"
        if self._stale.active and not request.consistent:
            return run_slice(self._stale.view(self._store, self.schema), request, page, self.schema)
        return run_slice(self._store, request, page, self.schema)

    def statistics(self) -> storage_pb2.StatisticsReply:
        """Items and bytes of the applied state."""
        applied = self._store.applied()
        indexes = [storage_pb2.IndexStatistics(items=count.items, size=count.size) for count in applied.indexes]
        return storage_pb2.StatisticsReply(items=applied.items, size=applied.size, local_indexes=indexes)


def _read(key: bytes, stored: bytes | None, projection: bytes) -> storage_pb2.ItemReply:
    if stored is None:
        return storage_pb2.ItemReply()
    size, body = codec.opened(key, stored)
    if projection:
        body = dump(project(tree.decode_projection(projection), load(body)))
    return storage_pb2.ItemReply(item=body, size=size)
