"""The batches of stream records that a trigger passes to its function, and the possible outcomes of a call.

An *attempt* is a failed call that counts against the trigger's limit on retries.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

import msgspec
import orjson

from trizone.dynamo.checksum import crc32
from trizone.dynamo.triggers.mappings import EventSourceMapping

BATCH_BYTES_MAX: Final = 6_000_000
"""Lambda's limit of 6 MiB for an event, less room for the commas and the rest of it."""


class Record(msgspec.Struct, frozen=True, array_like=True):
    """A stream record. `sequence` is also its position, `key` a hash of its item's key, `json` its form in events."""

    sequence: str
    time_ms: int
    key: int
    json: msgspec.Raw

    @classmethod
    def of(cls, sequence: str, time_ms: int, keys: bytes, shown: dict[str, Any]) -> Record:
        """Build a record. `keys` is the canonical JSON of its key, and `shown` the record as the function sees it."""
        return cls(sequence, time_ms, crc32(keys), msgspec.Raw(orjson.dumps(shown)).copy())  # frees spare capacity


class RecordBatch(msgspec.Struct, frozen=True):
    """The records of one call. `window` has the event's members for a tumbling window."""

    mapping: EventSourceMapping
    shard: str
    records: Sequence[Record]
    window: dict[str, Any] = {}

    def event(self) -> bytes:
        """The function's event, as JSON."""
        return msgspec.json.encode({"Records": [record.json for record in self.records], **self.window})


class Returned(msgspec.Struct, frozen=True):
    """The function returned this JSON."""

    payload: bytes = b""
    request_id: str = ""


class Raised(msgspec.Struct, frozen=True):
    """The function raised, exited or ran out of time. This counts as an attempt."""

    error: str
    request_id: str = ""


class NotCalled(msgspec.Struct, frozen=True):
    """The function is missing, throttled or out of reach. As on Lambda, this is no attempt."""

    error: str


type Outcome = Returned | Raised | NotCalled


def batches(records: Iterable[Record], size: int, bytes_max: int = BATCH_BYTES_MAX) -> Iterator[list[Record]]:
    """The records in order, cut by count and by bytes."""
    batch: list[Record] = []
    held = 0
    for record in records:
        held += len(record.json)
        if batch and (len(batch) == size or held > bytes_max):
            yield batch
            batch, held = [], len(record.json)
        batch.append(record)
    if batch:
        yield batch


def lanes(records: Iterable[Record], count: int) -> list[list[Record]]:
    """Up to `count` sequences that may be handled at the same time, because each item is in only one."""
    by_lane: dict[int, list[Record]] = {}
    for record in records:
        by_lane.setdefault(record.key % count, []).append(record)
    return list(by_lane.values())


def first_failure(payload: bytes, records: Sequence[Record]) -> int | None:
    """The index of the first record that a partial batch response names; None if all succeeded.

    As in Lambda's guide, an empty response is a success, and one that cannot be understood fails the whole batch.
    """
    try:
        response = orjson.loads(payload.strip() or b"null")
        failures = None if response in (None, [], "") else response.get("batchItemFailures")
        if failures is None:
            return None
        if not isinstance(failures, list):
            return 0
        places = {record.sequence: at for at, record in enumerate(records)}
        return min((places[each["itemIdentifier"]] for each in failures), default=None)
    except ValueError, LookupError, TypeError, AttributeError:
        return 0
