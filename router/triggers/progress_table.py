"""The internal table with each mapping's progress and failure records. The catalog holds only the mapping.

A mapping's rows share a partition key. Its progress row is written before the mapping exists and deleted after it, and
no consumer creates one. So a consumer with an old catalog cannot start a deleted mapping again from the beginning.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec
import orjson

from trizone.cluster.features import Feature
from trizone.cluster.requests.call import Call
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.checksum import crc32
from trizone.dynamo.errors import unavailable, validation
from trizone.dynamo.expressions.compile import compile_expressions
from trizone.dynamo.item import item_size
from trizone.dynamo.keys import prefix_end, row_key
from trizone.dynamo.table import KeySchema, Table
from trizone.dynamo.triggers.failures import Failure
from trizone.dynamo.triggers.progress import MappingProgress
from trizone.dynamo.values import Item, dump, load
from trizone.router.context import RequestContext
from trizone.router.replies import failure

PURPOSE: Final = "triggers"
FAILURES_KEPT: Final = 1_000
PRUNE_EVERY: Final = 32
"""About one in so many failure records deletes the oldest ones beyond `FAILURES_KEPT`."""
PAGE_BYTES: Final = 1 << 20
DELETES_AT_ONCE: Final = 200

_KEYS: Final = KeySchema(hash=("mapping",), range=("name",))
_TYPES: Any = {"mapping": "S", "name": "S"}
_PROGRESS: Final = "progress"
_FAILURE: Final = "failure "
_NAMES: Final = {"#owner": "owner"}


class ProgressTable:
    """The rows of the mapping with this id. All methods raise ApiError."""

    def __init__(self, context: RequestContext, mapping_id: str) -> None:
        self._context, self._id = context, mapping_id

    async def create(self, positions: dict[str, str]) -> None:
        """Write a new mapping's progress. Auto-admin makes the table when the first mapping needs it."""
        catalog = self._context.catalog
        if not catalog.topology.enabled(Feature.TRIGGERS):
            raise validation("This operation is available once all processes of the cluster have been upgraded")
        if catalog.topology.internal_table(PURPOSE) is None:
            now = self._context.clock.wall()
            await catalog.changes.create_table(
                Table(0, "", 1, _TYPES, _KEYS, now, billing="PAY_PER_REQUEST", internal=PURPOSE)
            )
        await self._put_progress(MappingProgress(version=1, positions=positions), "attribute_not_exists(version)")

    async def load(self) -> MappingProgress | None:
        """None if there is no row."""
        item = (await self._call(storage_pb2.Get(key=self._key(_PROGRESS), consistent=True))).item.item
        return msgspec.json.decode(load(item)["body"]["S"], type=MappingProgress) if item else None

    async def save(self, progress: MappingProgress, holder: str) -> bool:
        """As `Host.save`."""
        if not holder:
            return await self._put_progress(progress, "version = :v", {":v": {"N": str(progress.version - 1)}})
        values: Item = {":v": {"N": str(progress.version)}, ":holder": {"S": holder}}
        return await self._put_progress(progress, "#owner = :holder AND version < :v", values)

    async def add_failure(self, added: Failure) -> None:
        """Store a failure record."""
        await self._call(self._put(_FAILURE + added.id, added, {}))
        if crc32(added.id.encode()) % PRUNE_EVERY == 0:
            await self._delete_failures(FAILURES_KEPT)

    async def failures(self, limit: int, before: str = "") -> list[Failure]:
        """Up to `limit` failure records, newest first, from the one that follows the id `before`."""
        start, found = self._key(_FAILURE), list[Failure]()
        end = self._key(_FAILURE + before) if before else prefix_end(start)
        while len(found) < limit:
            # A call goes to the partition of its key, and a split may have cut the rows apart.
            topology, table = self._context.executor.topology, self._table()
            low = max([start, *(each.low for each in topology.partitions_of(table.id) if each.low < end)])
            query = storage_pb2.Query(
                start=low, end=end, reverse=True, limit=limit - len(found), max_bytes=PAGE_BYTES, consistent=True
            )
            reply = (await self._call(query, low)).query
            items = orjson.loads(b"[%b]" % reply.items)
            found += [msgspec.json.decode(item["body"]["S"], type=Failure) for item in items]
            if (end := reply.last_key or low) == start:
                break
        return found

    async def delete(self) -> None:
        """Delete all rows."""
        await self._call(storage_pb2.Delete(key=self._key(_PROGRESS)))
        await self._delete_failures(0)

    async def _delete_failures(self, keep: int) -> None:
        kept = await self.failures(keep)
        while len(kept) == keep and (old := await self.failures(DELETES_AT_ONCE, kept[-1].id if kept else "")):
            calls = [self._to_call(storage_pb2.Delete(key=self._key(_FAILURE + each.id))) for each in old]
            for result in await self._context.executor.call_all(calls):
                if isinstance(result, Exception):
                    raise result
                if result.HasField("failure"):
                    raise failure(result)

    async def _put_progress(self, progress: MappingProgress, condition: str, values: Item | None = None) -> bool:
        fields: Item = {"owner": {"S": progress.owner}, "version": {"N": str(progress.version)}}
        put = self._put(_PROGRESS, progress, fields)
        compiled = compile_expressions(condition=condition, names=_NAMES if "#" in condition else None, values=values)
        put.condition.tree, put.condition.values = compiled.encoded_condition, orjson.dumps(compiled.values)
        reply = await self._context.executor.call(self._to_call(put))
        if reply.HasField("failure") and reply.failure.type != "ConditionalCheckFailedException":
            raise failure(reply)
        return not reply.HasField("failure")

    def _put(self, name: str, body: msgspec.Struct, fields: Item) -> storage_pb2.Put:
        item = {**self._key_item(name), **fields, "body": {"S": msgspec.json.encode(body).decode()}}
        return storage_pb2.Put(key=self._key(name), item=dump(dict(sorted(item.items()))), size=item_size(item))

    async def _call(self, operation: Any, key: bytes = b"") -> storage_pb2.Reply:
        if self._context.catalog.topology.internal_table(PURPOSE) is None:
            await self._context.catalog.refresh()
        reply = await self._context.executor.call(self._to_call(operation, key))
        if reply.HasField("failure"):
            raise failure(reply)
        return reply

    def _to_call(self, operation: Any, key: bytes = b"") -> Call:
        is_write = isinstance(operation, storage_pb2.Put | storage_pb2.Delete)
        operation_id = (int.from_bytes(self._context.random.bytes(8), "big") or 1) if is_write else 0
        return Call(self._table(), key or operation.key, operation, operation_id)

    def _table(self) -> Table:
        if (table := self._context.catalog.topology.internal_table(PURPOSE)) is None:
            raise unavailable("The table of triggers is not known here yet")
        return table

    def _key(self, name: str) -> bytes:
        return row_key(_KEYS, _TYPES, self._key_item(name))

    def _key_item(self, name: str) -> Item:
        return {"mapping": {"S": self._id}, "name": {"S": name}}
