"""Delivers a table's changes to its Kinesis destination: the consumer's host and sink.

A destination reuses the machinery of Lambda triggers. It has a hidden stream on the table, and poses as a *mapping*
from that stream to a function. A *consumer* reads the records through a *host*, and hands them in batches to a *sink*.
A destination that was disabled, or whose table was deleted, stays a mapping until its stream is delivered or expired.
"""

import contextlib
import logging
from base64 import b64encode
from collections.abc import Iterator, Sequence
from typing import Any, Final
from uuid import UUID

import orjson

from trizone.cluster.catalog.destinations import DestinationStream, all_deliveries, deliveries_of, must_wait
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, resource_not_found
from trizone.dynamo.table import KINESIS_LABEL, Table, TableStream
from trizone.dynamo.triggers.batches import NotCalled, Outcome, Raised, Record, RecordBatch, Returned, batches
from trizone.dynamo.triggers.cursor import FINISHED, ShardCursor
from trizone.dynamo.triggers.failures import Failure, iso_time
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.router.core.context import RequestContext
from trizone.router.streams.identifiers import stream_arn
from trizone.router.streams.records import shown_record
from trizone.router.triggers.host import SERVICE_IDENTITY, MappingHost
from trizone.router.triggers.kinesis_client import KinesisClient, KinesisError, stream_name

RECORDS_MAX: Final = 500
REQUEST_BYTES_MAX: Final = 5_000_000
"""What every server takes in one PutRecords, less the partition keys. A record's limit is a setting of its stream."""

_log = logging.getLogger(__name__)


def new_label(table: Table, random: bytes) -> str:
    """The label of a destination's stream. It is also the id of its mapping."""
    return f"{KINESIS_LABEL}{table.id}-{random.hex()}"


def destination_labels(topology: Topology) -> Iterator[str]:
    """Return the labels of the streams of all destinations that have one."""
    return (each.stream.label for each in all_deliveries(topology))


class KinesisHost(MappingHost):
    """Presents the destination whose stream has this label as a mapping. Its function is the Kinesis stream."""

    starts_at_creation = True

    def __init__(self, context: RequestContext, label: str) -> None:
        super().__init__(context, label)
        self._table_id = int(label.removeprefix(KINESIS_LABEL).partition("-")[0])
        self._precision = ""

    def current(self) -> EventSourceMapping | None:
        """Return the destination as a mapping, or None once its stream is gone.

        The mapping halves a batch that Kinesis refuses for good, until the bad record is found and given up.
        """
        if (found := self._find()) is None:
            return None
        table, destination, stream = found
        arn = stream_arn(table, stream, self.context.region, self.context.account_id)
        return EventSourceMapping(
            self.id,
            arn,
            destination.stream_arn,
            "TRIM_HORIZON",
            enabled=not must_wait(self.context.catalog.topology, found),
            batch_size=RECORDS_MAX,
            retries_max=0,
            bisect=True,
        )

    async def stream(self, _mapping: EventSourceMapping, /) -> tuple[Table, TableStream]:
        """Return the table and its hidden stream, and note the current precision for `shown`. Raises ApiError."""
        if (found := self._find()) is None:
            raise resource_not_found("The Kinesis destination is not active")
        table, destination, stream = found
        self._precision = destination.precision
        return table, stream

    def shown(
        self, record: storage_pb2.StreamRecord, mapping: EventSourceMapping, stream: TableStream, partition: int
    ) -> dict[str, Any]:
        """The record as DynamoDB writes it to Kinesis."""
        shown, precision = shown_record(record, stream, partition, self.context.region), self._precision
        images = {"Keys": record.keys, "NewImage": record.new_image, "OldImage": record.old_image}
        return {
            "awsRegion": self.context.region,
            "eventID": str(UUID(shown["eventID"], version=4)),
            "eventName": shown["eventName"],
            "userIdentity": SERVICE_IDENTITY if record.by_service else None,
            "recordFormat": "application/json",
            "tableName": mapping.table_name,
            "dynamodb": {
                "ApproximateCreationDateTime": record.time_ms * (1000 if precision == "MICROSECOND" else 1),
                **{name: _image(image) for name, image in images.items() if image},
                "SizeBytes": record.size,
                "ApproximateCreationDateTimePrecision": precision or "MILLISECOND",
            },
            "eventSource": shown["eventSource"],
        }

    async def mapping(self, known: EventSourceMapping | None) -> EventSourceMapping | None:
        """Wait for a change as the base class does. Remove a stream that is delivered, and then its stored progress."""
        if known is not None and known == self.current():
            with contextlib.suppress(ApiError):
                await self.discard_if_delivered()
        if (mapping := await super().mapping(known)) is None:
            await self.rows.delete()
        return mapping

    async def add_failure(self, failure: Failure) -> None:
        """Store a record of changes that were given up, and log the loss."""
        await super().add_failure(failure)
        if (mapping := self.current()) is not None:
            _log.error("changes of table %s will not reach Kinesis: %s", mapping.table_name, failure.error)

    async def last_loss(self) -> str:
        """Return a sentence about the last changes that were given up, or "" if there were none. Raises ApiError."""
        losses = await self.rows.failures(1)
        return "".join(f"Changes were lost, last at {iso_time(each.time_ms)}: {each.error}" for each in losses)

    async def discard_if_delivered(self) -> bool:
        """Remove a disabled stream that is delivered, and return whether it is gone. Raises ApiError.

        The note of its last loss becomes the destination's description.
        """
        if (found := self._find()) is None:
            return True
        if not (found.stream.disabled and await self._is_delivered()):
            return False
        await self.context.catalog.changes.discard_stream(found.table, self.id, await self.last_loss())
        return True

    async def _is_delivered(self) -> bool:
        """Return whether the consumer has finished every shard. Raises ApiError."""
        if (progress := await self.load()) is None:
            return False
        if any(position != FINISHED for position in progress.positions.values()):
            return False
        cursor = ShardCursor(progress.positions)
        cursor.update((await self.shards()).shards)
        return not cursor.unfinished()

    def _find(self) -> DestinationStream | None:
        table = self.context.catalog.topology.table(self._table_id)
        deliveries = () if table is None else deliveries_of(table)
        return next((each for each in deliveries if each.stream.label == self.id), None)


def _image(item: bytes) -> object:
    """Return an item for the record's JSON. One without binary values needs no parsing."""
    if b'"B":' not in item and b'"BS":' not in item:
        return orjson.Fragment(item)
    return _encoded_again({"M": orjson.loads(item)})["M"]


def _encoded_again(value: dict[str, Any]) -> dict[str, Any]:
    """DynamoDB encodes binary values in base64 twice (awslabs/amazon-kinesis-client#959)."""
    ((kind, content),) = value.items()
    match kind:
        case "B":
            return {kind: b64encode(content.encode()).decode()}
        case "BS":
            return {kind: [b64encode(each.encode()).decode() for each in content]}
        case "L":
            return {kind: [_encoded_again(each) for each in content]}
        case "M":
            return {kind: {name: _encoded_again(each) for name, each in content.items()}}
    return value


class KinesisSink:
    """Sends one destination's batches.

    After a partial failure it sends only the failed records again, and those of the same items that followed them. So
    the last record of an item in Kinesis is its newest.
    """

    def __init__(self, client: KinesisClient) -> None:
        self._client = client
        self._accepted: dict[str, dict[str, Record]] = {}
        """By shard and sequence number, for a batch that is not over. Records that were read again, after another
        owner has had the lease, are other objects and are all sent."""
        self._is_failing = False

    async def deliver(self, batch: RecordBatch) -> Outcome:
        """Send the records that Kinesis has not accepted yet.

        Return `Raised` if the batch has a record that Kinesis will never take, and `NotCalled` if it is to be retried.
        """
        accepted = self._accepted.setdefault(batch.shard, {})
        left = [record for record in batch.records if accepted.get(record.sequence) is not record]
        try:
            for records in batches(left, RECORDS_MAX, REQUEST_BYTES_MAX):
                await self._put(stream_name(batch.mapping.function_arn), records, accepted)
        except KinesisError as error:
            if error.is_final:
                return Raised(str(error))
            if not self._is_failing and not error.is_throttling:
                self._is_failing = True
                _log.warning("changes of table %s wait for Kinesis: %s", batch.mapping.table_name, error)
            return NotCalled(str(error))
        del self._accepted[batch.shard]
        self._is_failing = False
        return Returned()

    async def aclose(self) -> None:
        """Close its connections."""
        await self._client.aclose()

    async def _put(self, name: str, records: Sequence[Record], accepted: dict[str, Record]) -> None:
        """Send one PutRecords request, add its successes to `accepted`, and raise its first error.

        `record.key` is a hash of the item's key. A success after a failure with that key does not count, and is resent.
        """
        errors = await self._client.put_records(name, [(f"{each.key:08x}", memoryview(each.json)) for each in records])
        failed: dict[int, KinesisError] = {}
        for record, error in zip(records, errors, strict=True):
            if error is not None:
                failed.setdefault(record.key, error)
            elif record.key not in failed:
                accepted[record.sequence] = record
        if failed:
            raise next(iter(failed.values()))
