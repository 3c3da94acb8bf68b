"""A router as the host of a consumer: it reads the stream, and keeps the progress in the internal table."""

from __future__ import annotations

from collections.abc import Callable
from math import ceil
from typing import Any, Final, Protocol

from trizone.cluster.catalog.mappings import MAPPINGS
from trizone.cluster.consumer.ports import WAIT_S, InjectedFaults, Listing, ShardRecords
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import resource_not_found, unavailable
from trizone.dynamo.table import Table, TableStream
from trizone.dynamo.triggers.batches import Record
from trizone.dynamo.triggers.cursor import FINISHED, ShardInfo
from trizone.dynamo.triggers.failures import Failure
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.dynamo.triggers.progress import MappingProgress
from trizone.router.context import RequestContext
from trizone.router.streams.identifiers import HORIZON, RecordPosition, find_stream, place_of, sequence_number
from trizone.router.streams.partitions import find_shard
from trizone.router.streams.records import shown_record
from trizone.router.streams.shards import EXPIRED, ShardPage, list_shards, read_shard
from trizone.router.triggers.progress_table import ProgressTable

SHARDS_MAX: Final = 1_000_000
SHARDS_CACHED: Final = 10_000

SERVICE_IDENTITY: Final = {"type": "Service", "principalId": "dynamodb.amazonaws.com"}


class TriggerFaults(Protocol):
    """The hook for injected faults."""

    def affects(self, table: str) -> bool:
        """Whether a fault for this table's triggers is set."""
        ...

    async def take(self, table: str) -> InjectedFaults:
        """Count a batch, and say what happens to it."""
        ...


class MappingHost:
    """A `Host` for the mapping with this id. A subclass may find the mapping and its stream elsewhere."""

    starts_at_creation = False
    """The stream began with the mapping, so even the records that expire before the first read are a loss."""

    def __init__(self, context: RequestContext, mapping_id: str, faults: TriggerFaults | None = None) -> None:
        self.context, self.id, self._faults = context, mapping_id, faults
        self.rows = ProgressTable(context, mapping_id)
        self._shards: dict[str, tuple[int, int]] = {}

    # --- what a subclass may replace ---

    def current(self) -> EventSourceMapping | None:
        """The mapping in this router's catalog."""
        return MAPPINGS.get(self.context.catalog.topology.records, self.id)

    async def stream(self, mapping: EventSourceMapping, /) -> tuple[Table, TableStream]:
        """What the mapping reads. Raises ApiError."""
        return await find_stream(mapping.stream_arn, self.context)

    def shown(
        self, record: storage_pb2.StreamRecord, mapping: EventSourceMapping, stream: TableStream, partition: int
    ) -> dict[str, Any]:
        """The record as Lambda's event has it."""
        shown = shown_record(record, stream, partition, self.context.region)
        shown["eventSourceARN"] = mapping.stream_arn
        if record.by_service:
            shown["userIdentity"] = SERVICE_IDENTITY
        return shown

    # --- Host ---

    async def mapping(self, known: EventSourceMapping | None) -> EventSourceMapping | None:
        """As `Host.mapping`."""
        catalog, clock = self.context.catalog, self.context.clock
        if self._is_behind(known):  # a consumer in another process may have heard from a router that is ahead
            is_sure = await catalog.confirm()
            if not is_sure and self._is_behind(known) and await self.rows.load() is not None:
                raise unavailable("This router's catalog may be out of date")
        until = clock.boottime() + WAIT_S
        while known is not None and self.current() == known and (left := until - clock.boottime()) > 0:
            epoch, version = catalog.topology.at
            await catalog.wait_for(epoch, version + 1, left)
        return self.current()

    async def shards(self) -> Listing:
        """As `Host.shards`."""
        return await listing_of(*await self.stream(await self._existing()), self.context)

    async def read(self, shard: str, position: str, limit: int) -> ShardRecords:
        """As `Host.read`."""
        mapping = await self._existing()
        page, show = await self._read(mapping, shard, position, limit)
        records = [
            Record.of(sequence_number(RecordPosition(each.position, each.number)), each.time_ms, each.keys, show(each))
            for each in page.records
        ]
        faulty = self._faults is not None and self._faults.affects(mapping.table_name)
        following = FINISHED if page.next is None else sequence_number(page.next)
        trimmed = page.trimmed or (page.lacks_start and self.starts_at_creation)
        return ShardRecords(records, following, page.at_head, trimmed, faulty, page.lacks_start)

    async def wait(self, shard: str, position: str, seconds: float) -> bool:
        """As `Host.wait`."""
        page, _ = await self._read(await self._existing(), shard, position, 0, ceil(min(seconds, WAIT_S) * 1000))
        return page.next is None or page.trimmed or not page.at_head

    async def load(self) -> MappingProgress | None:
        """As `Host.load`."""
        return await self.rows.load()

    async def save(self, progress: MappingProgress, holder: str) -> bool:
        """As `Host.save`."""
        return await self.rows.save(progress, holder)

    async def add_failure(self, failure: Failure) -> None:
        """As `Host.add_failure`."""
        await self._existing()
        await self.rows.add_failure(failure)

    async def injected(self) -> InjectedFaults:
        """As `Host.injected`."""
        table = (await self._existing()).table_name
        return InjectedFaults() if self._faults is None else await self._faults.take(table)

    def _is_behind(self, known: EventSourceMapping | None) -> bool:
        return (current := self.current()) is None or (known is not None and current.modified < known.modified)

    async def _existing(self) -> EventSourceMapping:
        if self.current() is None:
            await self.context.catalog.refresh()
        if (mapping := self.current()) is None:
            raise resource_not_found(f"There is no mapping {self.id}")
        return mapping

    async def _read(
        self, mapping: EventSourceMapping, shard_id: str, position: str, limit: int, wait_ms: int = 0
    ) -> tuple[ShardPage, Callable[[storage_pb2.StreamRecord], dict[str, Any]]]:
        table, stream = await self.stream(mapping)
        if refusal := self.context.catalog.key_refusal(table):
            raise unavailable(refusal.message)  # it passes, so the consumer keeps trying at short intervals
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
    """The stream's shards, with their heads. Raises ApiError."""
    shards = [
        ShardInfo(each.id, each.parent, FINISHED if each.end else sequence_number(RecordPosition(each.applied + 1)))
        for each in await list_shards(table, stream, SHARDS_MAX, context)
    ]
    return Listing(shards, bool(stream.disabled))
