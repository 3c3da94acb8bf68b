"""A partition over a store in memory, driven as a leader drives it: decide, then apply what was proposed."""

from collections.abc import Sequence
from typing import Any

import msgspec

from trizone.cluster.wire import storage_pb2
from trizone.dynamo.expressions.compile import compile_expressions
from trizone.dynamo.item import item_size
from trizone.dynamo.keys import row_key
from trizone.dynamo.table import Index, KeySchema, Table, encode_table
from trizone.dynamo.values import AttributeValue, Item, dump, load
from trizone.replication.messages import FIRST_OF_EPOCH, NORMAL, Entry
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.partition import Answer, PartitionMachine, Propose, Repeat
from trizone.storagenode.storage.lmdb_store import LmdbStore, memory_store

TABLE = Table(
    id=7,
    name="shop",
    schema_version=1,
    attribute_types={"pk": "S", "sk": "N"},
    keys=KeySchema(hash=("pk",), range=("sk",)),
    created=0.0,
)
INDEXED = msgspec.structs.replace(
    TABLE,
    attribute_types={"pk": "S", "sk": "N", "a": "S", "b": "N"},
    local_indexes=(
        Index("all", KeySchema(("pk",), ("a",)), "ALL"),
        Index("keys", KeySchema(("pk",), ("b",)), "KEYS_ONLY"),
        Index("include", KeySchema(("pk",), ("b",)), "INCLUDE", ("c",)),
    ),
)
"""TABLE with local indexes: 1 all, 2 keys, 3 include."""
NOW_MS = 1_800_000_000_000


def item(pk: str, sk: int, **attributes: AttributeValue) -> Item:
    """An item of TABLE."""
    return {"pk": {"S": pk}, "sk": {"N": str(sk)}, **attributes}


def key(pk: str, sk: int) -> bytes:
    """Its row key."""
    return row_key(TABLE.keys, TABLE.attribute_types, item(pk, sk))


class Leader:
    """Decides and applies, with positions counted up as a log would."""

    def __init__(self, store: LmdbStore | None = None, table: Table = TABLE, **options: int) -> None:
        self.store = store or memory_store()
        self.partition = PartitionMachine(self.store, **options)
        self.position = self.partition.applied.position
        self.log: list[Entry] = []
        self._next_id = self.position
        if self.partition.schema is None:
            self._append(b"", FIRST_OF_EPOCH)
            self._append(commands.encode_schema(encode_table(table)))
            self.apply()

    def _append(self, payload: bytes, kind: int = NORMAL) -> None:
        self.position += 1
        self.log.append(Entry(1, self.position, payload, kind))

    def apply(self, *, together: bool = True) -> None:
        """Apply what was proposed and is not applied, in one transaction or entry by entry."""
        waiting = [entry for entry in self.log if entry.position > self.partition.applied.position]
        for group in [waiting] if together else [[entry] for entry in waiting]:
            if group:
                self.partition.apply(group)

    def decide(self, request: storage_pb2.Request, wall_ms: int = NOW_MS, first: int = 0) -> Propose | Answer | Repeat:
        """Decide one write, and propose it if it goes ahead."""
        decision = self.partition.decide(request, wall_ms, self.position + 1, first)
        if isinstance(decision, Propose):
            self._append(decision.payload)
        return decision

    def decide_all(self, request):
        """The decisions on the parts of a group or batch."""
        decisions, count = [], request.count or len(request.writes.operation_ids)
        while (first := sum(each.calls for each in decisions)) < count:
            decisions.append(self.decide(request, first=first))
        return decisions

    def put(self, new: Item, *, operation_id: int = 0, **options: object) -> Propose | Answer | Repeat:
        """Decide a PutItem."""
        return self.decide(put(new, operation_id=operation_id or self._fresh_id(), **options))

    def delete(self, pk: str, sk: int, *, return_old: bool = False) -> Propose | Answer | Repeat:
        """Decide a DeleteItem."""
        operation = storage_pb2.Delete(key=key(pk, sk), return_old=return_old)
        return self.decide(storage_pb2.Request(operation_id=self._fresh_id(), delete=operation))

    def update(
        self,
        pk: str,
        sk: int,
        expression: str | None,
        values: dict[str, AttributeValue] | None = None,
        **options: Any,
    ) -> Propose | Answer | Repeat:
        """Decide an UpdateItem."""
        return self.decide(update(pk, sk, expression, values, operation_id=self._fresh_id(), **options))

    def get(self, pk: str, sk: int) -> Item | None:
        """The item as reads see it."""
        reply = self.partition.get(storage_pb2.Get(key=key(pk, sk)))
        return load(reply.item) if reply.item else None

    def _fresh_id(self) -> int:
        self._next_id += 1
        return self._next_id


def outline(decisions):
    """The kind of each decision, and how many calls it answers."""
    return [(type(each), each.calls) for each in decisions]


def leader_with_an_item() -> Leader:
    """A partition that holds the item a 1, whose n is 1."""
    made = Leader()
    made.put(item("a", 1, n={"N": "1"}))
    made.apply()
    return made


def values_json(values: Sequence[AttributeValue]) -> bytes:
    """Values as they travel: a JSON array."""
    return b"[" + b",".join(dump(value) for value in values) + b"]"


def put(new: Item, *, operation_id: int, **options: object) -> storage_pb2.Request:
    """A PutItem as the router sends it."""
    operation = storage_pb2.Put(
        key=row_key(TABLE.keys, TABLE.attribute_types, new),
        item=dump(new),
        size=item_size(new),
        **options,  # type: ignore[arg-type]
    )
    return storage_pb2.Request(operation_id=operation_id, put=operation)


def update(
    pk: str,
    sk: int,
    expression: str | None,
    values: dict[str, AttributeValue] | None = None,
    *,
    operation_id: int,
    condition: str | None = None,
    returning: storage_pb2.Update.Return = storage_pb2.Update.NONE,
) -> storage_pb2.Request:
    """An UpdateItem as the router sends it."""
    compiled = compile_expressions(update=expression, condition=condition, names=None, values=values)
    operation = storage_pb2.Update(
        key=key(pk, sk),
        key_attributes=dump(item(pk, sk)),
        tree=compiled.encoded_update or b"",
        condition=compiled.encoded_condition or b"",
        values=values_json(compiled.values),
        return_values=returning,
    )
    return storage_pb2.Request(operation_id=operation_id, update=operation)
