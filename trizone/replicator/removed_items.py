"""Saves the items that a refill is about to remove or overwrite, in an ordinary table of the same region."""

import logging
import re
from collections.abc import Sequence
from typing import Final
from uuid import UUID

from trizone.cluster.catalog.removed_tables import removed_table_name
from trizone.cluster.requests.call import Call
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions.compile import compile_expressions
from trizone.dynamo.regions import NOT_READY
from trizone.dynamo.table import RegionReplica, Table
from trizone.replicator.catalog import RegionCatalog
from trizone.replicator.naming import PartitionCaller, succeeded

_HOUR_MS: Final = 3_600_000

type _Rows = Sequence[storage_pb2.RegionalRow]

_log = logging.getLogger(__name__)


class RemovedItems:
    """Writes to one table for each time that a link was in trouble. Only an operator deletes these tables."""

    def __init__(self, catalog: RegionCatalog, requests: PartitionCaller, clock: Clock, random: RandomSource) -> None:
        self._catalog = catalog
        self._requests = requests
        self._clock = clock
        self._random = random

    async def save(self, table: Table, entry: RegionReplica, rows: _Rows) -> None:
        """Save items that are removed without their tombstone, and return once they are durable.

        Raises ApiError, with the type NOT_READY while their table is created.
        """
        is_undecided = entry.link.trusted and table.region not in entry.link.trusted
        saved = await self._table_for(table, entry.link.since_ms, "-undecided" if is_undecided else "")
        for result in await self._put(saved, rows, None):
            succeeded(result)

    async def save_overwritten(self, table: Table, entry: RegionReplica, rows: _Rows) -> None:
        """As `save`, for items that lose to a restored region's writes.

        The first version of each stays, since a later one is that region's own.
        """
        now_ms = int(self._clock.wall() * 1000)
        # A third region may get such writes over a link that is intact.
        saved = await self._table_for(table, entry.link.since_ms or now_ms - now_ms % _HOUR_MS, "-overwritten")
        is_new = compile_expressions(condition="attribute_not_exists(#key)", names={"#key": table.keys.hash[0]})
        for result in await self._put(saved, rows, storage_pb2.Condition(tree=is_new.encoded_condition)):
            if isinstance(result, ApiError) or result.failure.type != "ConditionalCheckFailedException":
                succeeded(result)

    async def _table_for(self, table: Table, time_ms: int, kind: str) -> Table:
        """Return the active table that saves one kind of a table's items. Raises ApiError."""
        name = removed_table_name(table.name, time_ms, kind)
        saved = self._catalog.topology.table_named(name) or await self._create(table, name)
        if saved is None or saved.status != "ACTIVE":
            raise ApiError(NOT_READY, f"Table {name}, which saves the removed items, is not active yet")
        if saved.keys != table.keys or saved.region:
            raise ApiError("ResourceInUseException", f"Delete table {name}, whose name is needed for removed items")
        return saved

    async def _put(
        self, saved: Table, rows: _Rows, condition: storage_pb2.Condition | None
    ) -> list[storage_pb2.Reply | ApiError]:
        puts = [storage_pb2.Put(key=row.key, item=row.body, size=row.size, condition=condition) for row in rows]
        return await self._requests.call_all([Call(saved, put.key, put, self._operation_id()) for put in puts])

    def _operation_id(self) -> int:
        return self._random.below((1 << 64) - 1) + 1

    async def _create(self, table: Table, name: str) -> Table | None:
        """Create the table with the original's keys and protection. Return None if another call came first."""
        own_arn = re.compile(rf':table/{re.escape(table.name)}(?=["/])')
        definition = Table(
            id=0,
            name=name,
            schema_version=1,
            attribute_types={each: table.attribute_types[each] for each in (*table.keys.hash, *table.keys.range)},
            keys=table.keys,
            created=self._clock.wall(),
            table_id=str(UUID(bytes=self._random.bytes(16), version=4)),
            billing="PAY_PER_REQUEST",
            throttling="off",
            sse_key=table.sse_key,
            tags=table.tags,
            resource_policy=own_arn.sub(f":table/{name}", table.resource_policy),
        )
        try:
            created = await self._catalog.changes.create_table(definition, inherits_key=True)
        except ApiError as error:
            if error.type == "ResourceInUseException":
                return None
            raise ApiError(error.type, f"Table {name} cannot be created for removed items: {error.message}") from error
        _log.warning("table %s saves the items that a refill takes from table %s", name, table.name)
        return created
