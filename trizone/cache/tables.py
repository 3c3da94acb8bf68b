"""What the cache knows of tables, and which key schema a client may have in mind.

A key on the wire does not say which schema encoded it, and clients keep a schema for a minute. So after a table was
created again with other keys, only connections that asked for the new schema may use it, until that minute is over.

During that minute the table is called *ambiguous*. Each connection has a dict, `told`, of the schemas that it was sent
for ambiguous tables. A `Schema` has the (name, type) of the partition key, and then of the sort key.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from trizone.cache.locks import Locks
from trizone.cache.ports import Backend
from trizone.cache.store import Key
from trizone.cache.wire.keys import Schema, read_key
from trizone.cache.wire.values import list_id
from trizone.dynamo.errors import validation
from trizone.dynamo.keys import encode_sort, partition_hash
from trizone.dynamo.values import Item

FRESH_S = 1.0
"""How long a description is used, and so how long the items of a deleted table can be served."""

CLIENT_MEMORY_S = 65.0
"""Both of AWS's clients keep a key schema for 60 s. The rest is for requests on their way."""

_TABLES_KEPT = 4096
_KEYS_KEPT, _KEPT_KEY_BYTES_MAX = 16_384, 256  # about 12 MB at most


@dataclass(slots=True)
class KnownTable:
    """A table as it was last described.

    The description is used until `fresh_until`. Until `known_until`, some client may remember a schema that it was sent
    under this name. Until `ambiguous_until`, that may be another schema than the current one.
    """

    name: str
    id: str
    schema: Schema
    fresh_until: float = -math.inf
    known_until: float = -math.inf
    ambiguous_until: float = -math.inf

    def key_of(self, item: Item) -> Key:
        """The cache's key of a canonical item: its row key, which is the same for `1` and `1.0`."""
        return self.name, _row(self.schema, item)

    def key_of_wire(self, data: bytes) -> Key:
        """Return the cache's key for a key as clients send it.

        Decoding one is a fifth of a hit's work, so recent short ones are memoized.
        """
        decode = _recent_row if len(data) <= _KEPT_KEY_BYTES_MAX else _recent_row.__wrapped__
        return self.name, decode(self.schema, data)


def _row(schema: Schema, item: Item) -> bytes:
    """Encode an item's key. The prefix "i" keeps it apart from the keys of cached queries."""
    name, kind = schema[0]
    row = b"i" + partition_hash(kind, item[name][kind])
    for name, kind in schema[1:]:
        row += encode_sort(kind, item[name][kind])
    return row


@lru_cache(_KEYS_KEPT)
def _recent_row(schema: Schema, data: bytes) -> bytes:
    return _row(schema, read_key(schema, data))


class KnownTables:
    """Tables by the name or ARN that clients use. `told` holds the ambiguous schemas that one connection asked for."""

    def __init__(self, backend: Backend, now: Callable[[], float]) -> None:
        self._backend, self._now = backend, now
        self._began = now()
        self._tables: dict[str, KnownTable] = {}
        self._describing: Locks[str] = Locks()

    def at_hand(self, name: str, told: dict[str, Schema]) -> KnownTable | None:
        """The table, if its description is fresh."""
        table, now = self._tables.get(name), self._now()
        return None if table is None or table.fresh_until <= now else _unambiguous(name, table, told, now)

    async def get(self, name: str, told: dict[str, Schema]) -> KnownTable:
        """The table, described again if need be."""
        if table := self.at_hand(name, told):
            return table
        async with self._describing.holding([name]):
            return self.at_hand(name, told) or _unambiguous(name, await self._describe(name), told, self._now())

    async def tell(self, name: str, told: dict[str, Schema]) -> Schema:
        """Return the schema to send to a client.

        It is described afresh and remembered, so no client knows a newer one than the cache does.
        """
        async with self._describing.holding([name]):
            table = await self._describe(name)
        table.known_until = self._now() + CLIENT_MEMORY_S
        told.pop(name, None)
        if table.ambiguous_until > self._now():
            told[name] = table.schema
        return table.schema

    def doubt(self) -> None:
        """Describe each table again before its next use."""
        for table in self._tables.values():
            table.fresh_until = -math.inf

    async def _describe(self, name: str) -> KnownTable:
        began, table = self._now(), self._tables.get(name)
        if table:
            table.fresh_until = -math.inf
        described = (await self._backend.call("DescribeTable", {"TableName": name}))["Table"]
        if table is None or table.id != described["TableId"]:
            table = await self._successor(
                table, KnownTable(described["TableName"], described["TableId"], _schema(described))
            )
            if len(self._tables) >= _TABLES_KEPT:
                self._tables = {key: kept for key, kept in self._tables.items() if _matters(kept, began)}
        table.fresh_until = self._now() + FRESH_S  # from its arrival, or after a slow one each waiter would ask again
        self._tables[name] = table
        return table

    async def _successor(self, old: KnownTable | None, new: KnownTable) -> KnownTable:
        """Return `new`, with the deadlines that it inherits from earlier tables of its name."""
        if await self._ever_differed(new):  # the process before this one may have told another schema
            new.ambiguous_until = self._began + CLIENT_MEMORY_S
        if old is not None:
            new.known_until = old.known_until
            differs_until = old.known_until if old.schema != new.schema else -math.inf
            new.ambiguous_until = max(new.ambiguous_until, old.ambiguous_until, differs_until)
        return new

    async def _ever_differed(self, table: KnownTable) -> bool:
        """Return whether a table of this name has ever had another schema, and record the current one.

        The cache's only durable storage is that for lists of attribute names. So two special lists record the first
        schema, and that it changed. Their ids are derived from an empty name, which no real list has.
        """
        first_id, changed_id = (list_id(["", record, table.name]) for record in ("first schema", "changed schema"))
        schema = [part for attribute in table.schema for part in attribute]
        first = await self._backend.load_list(first_id)
        if first is None:
            await self._backend.store_list(first_id, schema)
            return False
        if first != schema:
            await self._backend.store_list(changed_id, [table.name])
        return first != schema or await self._backend.load_list(changed_id) is not None


def _unambiguous(name: str, table: KnownTable, told: dict[str, Schema], now: float) -> KnownTable:
    """Return the table, or raise ApiError if this connection may be using an older schema."""
    if now < table.ambiguous_until and told.get(name) != table.schema:
        raise validation(
            f"The table {name} was created again with other keys, and DAX clients keep the old ones for a minute: "
            f"use a new client with one connection, or wait {math.ceil(table.ambiguous_until - now)} s"
        )
    return table


def _matters(table: KnownTable, now: float) -> bool:
    return max(table.fresh_until, table.known_until, table.ambiguous_until) > now


def _schema(described: dict[str, Any]) -> Schema:
    types = {each["AttributeName"]: each["AttributeType"] for each in described["AttributeDefinitions"]}
    keys = sorted(described["KeySchema"], key=lambda key: key["KeyType"] != "HASH")
    return tuple([(key["AttributeName"], types[key["AttributeName"]]) for key in keys])
