"""Gives a trigger's consumer access to its mapping, its stream and its stored progress, from within a router.

A *mapping* sends a table's stream to a function, and a *consumer* (`trizone/cluster/consumer/`) runs one mapping. The
consumer reaches the cluster only through the `Host` protocol, which `MappingHost` implements: it finds the mapping in
the catalog, reads shards from the storage nodes, and keeps the progress in an internal table. A position in a shard is
a stream sequence number.
"""

from collections.abc import Callable
from math import ceil
from typing import Any, Final, Protocol

from trizone.cluster.catalog.mappings import MAPPINGS
from trizone.cluster.catalog.recoveries import last_recovery
from trizone.cluster.consumer.ports import WAIT_S, InjectedFaults, Listing, ShardRecords
from trizone.cluster.consumer.progress_table import ProgressTable
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import resource_not_found, unavailable
from trizone.dynamo.table import Table, TableStream
from trizone.dynamo.triggers.batches import Record
from trizone.dynamo.triggers.cursor import FINISHED, ShardInfo
from trizone.dynamo.triggers.failures import Failure
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.dynamo.triggers.progress import MappingProgress
from trizone.router.core.context import RequestContext
from trizone.router.streams.identifiers import HORIZON, RecordPosition, find_stream, place_of, sequence_number
from trizone.router.streams.partitions import find_shard
from trizone.router.streams.records import shown_record
from trizone.router.streams.shards import EXPIRED, ShardPage, list_shards, read_shard

SHARDS_MAX: Final = 1_000_000
SHARDS_CACHED: Final = 10_000

SERVICE_IDENTITY: Final = {"type": "Service", "principalId": "dynamodb.amazonaws.com"}
"""The `userIdentity` of a change that the service made itself, such as deleting an expired item."""


class TriggerFaults(Protocol):
    """The hook for injected faults."""

    def affects(self, table: str) -> bool:
        """Return whether a fault for this table's triggers is set."""
        ...

    async def take(self, table: str) -> InjectedFaults:
        """Count a batch as a hit, and return the faults to apply to it."""
        ...


class MappingHost:
    """The `Host` for the mapping with this id. Its asynchronous methods may raise ApiError.

    A subclass, such as that for Kinesis destinations, may find the mapping and its stream elsewhere.
    """

    starts_at_creation = False
    """Whether the stream began with the mapping, so that even records that expire before the first read are a loss."""

    def __init__(self, context: RequestContext, mapping_id: str, faults: TriggerFaults | None = None) -> None:
        self.context, self.id, self._faults = context, mapping_id, faults
        self.rows = ProgressTable(context, mapping_id)
        self._shards: dict[str, tuple[int, int]] = {}  # caches `find_shard` by shard id; the first is the partition

    # --- what a subclass may replace ---

    def current(self) -> EventSourceMapping | None:
        """Return the mapping as this router's catalog has it, or None."""
        return MAPPINGS.get(self.context.catalog.topology.records, self.id)

    async def stream(self, mapping: EventSourceMapping, /) -> tuple[Table, TableStream]:
        """Return the table and the stream that the mapping reads. Raises ApiError."""
        return await self.context.catalog.look_up(lambda: find_stream(mapping.stream_arn, self.context))

    def shown(
        self, record: storage_pb2.StreamRecord, mapping: EventSourceMapping, stream: TableStream, partition: int
    ) -> dict[str, Any]:
        """Render a stream record as Lambda's event has it."""
        shown = shown_record(record, stream, partition, self.context.region)
        shown["dynamodb"]["ApproximateCreationDateTime"] = float(shown["dynamodb"]["ApproximateCreationDateTime"])
        shown["eventSourceARN"] = mapping.stream_arn
        if record.by_service:
            shown["userIdentity"] = SERVICE_IDENTITY
        return shown

    # --- Host ---

    async def mapping(self, known: EventSourceMapping | None) -> EventSourceMapping | None:
        """Return the mapping once it differs from `known`, or after `WAIT_S`. Return None if it was deleted."""
        catalog, clock = self.context.catalog, self.context.clock
        if self._is_behind(known):  # a consumer in another process may have heard from a router that is ahead
            is_confirmed = await catalog.confirm()
            # A progress row shows that the mapping is not deleted, although this catalog may lack it.
            if not is_confirmed and self._is_behind(known) and await self.rows.load() is not None:
                raise unavailable("This router's catalog may be out of date")
        until = clock.boottime() + WAIT_S
        while known is not None and self.current() == known and (left := until - clock.boottime()) > 0:
            epoch, version = catalog.topology.at
            await catalog.wait_for(epoch, version + 1, left)
        return self.current()

    async def shards(self) -> Listing:
        """List the stream's current shards."""
        return await listing_of(*await self.stream(await self._require_mapping()), self.context)

    async def read(self, shard: str, position: str, limit: int) -> ShardRecords:
        """Read up to `limit` records of a shard from `position` on, and say where the next read starts."""
        mapping = await self._require_mapping()
        page, show = await self._read(mapping, shard, position, limit)
        records = [
            Record.of(sequence_number(RecordPosition(each.position, each.number)), each.time_ms, each.keys, show(each))
            for each in page.records
        ]
        faulty = self._faults is not None and self._faults.affects(mapping.table_name)
        next_position = FINISHED if page.next is None else sequence_number(page.next)
        # `trimmed` reports lost records. `lacks_start` says that a read from the oldest record found some expired.
        trimmed = page.trimmed or (page.lacks_start and self.starts_at_creation)
        return ShardRecords(records, next_position, page.at_head, trimmed, faulty, page.lacks_start)

    async def wait(self, shard: str, position: str, seconds: float) -> bool:
        """Return True once a read from `position` may find something new, and False after `seconds` or `WAIT_S`."""
        # With a limit of 0 the node only waits. `at_head` means that no record follows yet.
        page, _ = await self._read(await self._require_mapping(), shard, position, 0, ceil(min(seconds, WAIT_S) * 1000))
        return page.next is None or page.trimmed or not page.at_head

    async def load(self) -> MappingProgress | None:
        """Return the stored progress, or None if the mapping is being deleted.

        A forced recovery can lose the row of a mapping that exists. That then starts again at the oldest records.
        """
        catalog, progress = self.context.catalog, await self.rows.load()
        if progress is None and last_recovery(catalog.topology) and await catalog.confirm() and self.current():
            await self.rows.create({})
            return await self.rows.load()
        return progress

    async def save(self, progress: MappingProgress, holder: str) -> bool:
        """Store the progress by compare-and-set, and return whether it was stored; see `ProgressTable.save`."""
        return await self.rows.save(progress, holder)

    async def add_failure(self, failure: Failure) -> None:
        """Store a failure record. The mapping must still exist, or the record would never be deleted."""
        await self._require_mapping()
        await self.rows.add_failure(failure)

    async def injected(self) -> InjectedFaults:
        """Return the injected faults to apply to one batch."""
        table = (await self._require_mapping()).table_name
        return InjectedFaults() if self._faults is None else await self._faults.take(table)

    def _is_behind(self, known: EventSourceMapping | None) -> bool:
        """Return whether this router's catalog lacks the mapping, or has an older version than `known`."""
        return (current := self.current()) is None or (known is not None and current.modified < known.modified)

    async def _require_mapping(self) -> EventSourceMapping:
        """Return the mapping, from a newer catalog if this one lacks it. Raises ApiError if there is none."""
        return await self.context.catalog.look_up(self._existing_mapping)

    def _existing_mapping(self) -> EventSourceMapping:
        if (mapping := self.current()) is None:
            raise resource_not_found(f"There is no mapping {self.id}")
        return mapping

    async def _read(
        self, mapping: EventSourceMapping, shard_id: str, position: str, limit: int, wait_ms: int = 0
    ) -> tuple[ShardPage, Callable[[storage_pb2.StreamRecord], dict[str, Any]]]:
        """Read one page of a shard, waiting up to `wait_ms` for records. Return it and a function to render them."""
        table, stream = await self.stream(mapping)
        if refusal := self.context.catalog.key_refusal(table):
            raise unavailable(refusal.message)  # a locked table is temporary: the consumer retries at short intervals
        if (shard := self._shards.get(shard_id)) is None:
            found = await find_shard(shard_id, table, stream, self.context)
            if found is None:
                return EXPIRED, lambda _: {}
            if len(self._shards) >= SHARDS_CACHED:
                self._shards.clear()
            shard = self._shards[shard_id] = found[0].id, found[1]
        page = await read_shard(table, stream, shard, place_of(position) or HORIZON, limit, self.context, wait_ms)
        return page, lambda record: self.shown(record, mapping, stream, shard[0])


async def listing_of(table: Table, stream: TableStream, context: RequestContext) -> Listing:
    """List the shards, each with its head: the position after its last record, or FINISHED. Raises ApiError."""
    shards = [
        ShardInfo(each.id, each.parent, FINISHED if each.end else sequence_number(RecordPosition(each.applied + 1)))
        for each in await list_shards(table, stream, SHARDS_MAX, context)
    ]
    return Listing(shards, bool(stream.disabled))
