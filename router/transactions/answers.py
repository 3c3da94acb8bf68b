"""Consumed capacity and item collection metrics in transaction responses.

Transactions double the table's units, but not those of indexes (dynoxide's captures of 2026).

The functions return JSON members with a leading comma, which `body_of` joins, or b"". `members` are the transaction's
actions, and `detail` is its ReturnConsumedCapacity. It is `Replayed` if its client token had been committed before.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Any, Literal

import orjson

from trizone.cluster.cost import Cost, item_cost, write_cost
from trizone.dynamo.table import Table
from trizone.dynamo.values import dump
from trizone.router.core.consumed import collection, consumed
from trizone.router.transactions.requests import Done, Placed, Replayed, TransactionAction

type Kind = Literal["ReadCapacityUnits", "WriteCapacityUnits"]


def write_capacity(members: Sequence[TransactionAction], outcome: Done | Replayed, detail: str | None) -> bytes:
    """`,"ConsumedCapacity":[…]` of TransactWriteItems, empty unless it was asked for. A replay is charged as a read."""
    if isinstance(outcome, Replayed):
        return read_capacity(members, outcome.sizes, detail)
    if detail in (None, "NONE"):
        return b""
    units = defaultdict[int, Cost](Cost)
    for member, write in zip(members, outcome.writes, strict=True):
        units[member.table.id] += write_cost(write, member.table, transactional=True)
    return _member(members, units, "WriteCapacityUnits", detail)


def read_capacity(members: Sequence[Placed], sizes: Sequence[int], detail: str | None) -> bytes:
    """`,"ConsumedCapacity":[…]` of reading items of these sizes in a transaction."""
    if detail in (None, "NONE"):
        return b""
    units = defaultdict[int, Cost](Cost)
    for member, size in zip(members, sizes, strict=True):
        units[member.table.id] += item_cost(size, transactional=True)
    return _member(members, units, "ReadCapacityUnits", detail)


def _member(members: Sequence[Placed], units: Mapping[int, Cost], kind: Kind, detail: str | None) -> bytes:
    tables: dict[int, Table] = {member.table.id: member.table for member in members}
    shown = [_shown(table, units[table_id], kind, str(detail)) for table_id, table in tables.items()]
    return b',"ConsumedCapacity":' + orjson.dumps(shown)


def _shown(table: Table, cost: Cost, kind: Kind, detail: str) -> dict[str, Any]:
    """Return one table's ConsumedCapacity. A transaction repeats the units under the name `kind`."""
    capacity = consumed(table, cost, detail)
    capacity[kind] = capacity["CapacityUnits"]
    if "Table" in capacity:
        capacity["Table"][kind] = cost.table
    return capacity


def collections(members: Sequence[TransactionAction], outcome: Done | Replayed, wanted: str | None) -> bytes:
    """`,"ItemCollectionMetrics":{…}`: for SIZE, of the tables with local indexes that were written to."""
    if wanted != "SIZE" or isinstance(outcome, Replayed):
        return b""
    shown: dict[str, dict[bytes, Any]] = {}
    for member, write in zip(members, outcome.writes, strict=True):
        if member.table.local_indexes and not member.action.HasField("check"):
            metrics = collection(member.table, member.key, write.collection_size)
            shown.setdefault(member.table.name, {})[dump(metrics["ItemCollectionKey"])] = metrics
    if not shown:
        return b""
    return b',"ItemCollectionMetrics":' + orjson.dumps(
        {name: list(of_table.values()) for name, of_table in shown.items()}
    )
