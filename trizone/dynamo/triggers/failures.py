"""Failure records, which identify the stream records that a trigger (a Lambda event source mapping) gave up on."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any, Final

import msgspec

from trizone.dynamo.triggers.batches import Record
from trizone.dynamo.triggers.mappings import EventSourceMapping

RETRIES_EXHAUSTED: Final = "RetryAttemptsExhausted"
AGE_EXCEEDED: Final = "RecordAgeExceeded"
TRIMMED: Final = "RecordsTrimmed"
"""Records from `first_sequence` on may have expired before they were read. Lambda does not report this."""


class Failure(msgspec.Struct, frozen=True, omit_defaults=True):
    """A range of `size` records of one shard that was given up, for the reason in `condition`.

    Times are in milliseconds since the epoch. Without records, the first and last are the time of the failure.
    """

    condition: str
    shard: str
    time_ms: int
    first_ms: int
    last_ms: int
    first_sequence: str = ""
    last_sequence: str = ""
    size: int = 0
    attempts: int = 0
    error: str = ""
    request_id: str = ""
    has_returned: bool = False
    """Whether the last call ended with a response that failed the batch, and not with an error."""

    @classmethod
    def of(
        cls,
        condition: str,
        shard: str,
        records: Sequence[Record],
        now_ms: int,
        attempts: int = 0,
        error: str = "",
        request_id: str = "",
    ) -> Failure:
        """The failure of these records."""
        failure = cls(condition, shard, now_ms, now_ms, now_ms, attempts=attempts, error=error, request_id=request_id)
        if not records:
            return failure
        first, last = records[0], records[-1]
        return msgspec.structs.replace(
            failure,
            first_ms=first.time_ms,
            last_ms=last.time_ms,
            first_sequence=first.sequence,
            last_sequence=last.sequence,
            size=len(records),
        )

    @property
    def id(self) -> str:
        """A key that sorts by the records' age, and is the same if another consumer takes over and fails them again."""
        return f"{self.first_ms:015d} {self.shard} {self.first_sequence} {self.last_sequence}"

    def shown(self, mapping: EventSourceMapping) -> dict[str, Any]:
        """Return the JSON that Lambda sends to a failure destination, with `error` added."""
        shown = {
            "requestContext": {
                "requestId": self.request_id,
                "functionArn": mapping.function_arn,
                "condition": self.condition,
                "approximateInvokeCount": self.attempts,
            },
            "version": "1.0",
            "timestamp": iso_time(self.time_ms, "milliseconds"),
            "DDBStreamBatchInfo": {
                "shardId": self.shard,
                "startSequenceNumber": self.first_sequence,
                "endSequenceNumber": self.last_sequence,
                "approximateArrivalOfFirstRecord": iso_time(self.first_ms),
                "approximateArrivalOfLastRecord": iso_time(self.last_ms),
                "batchSize": self.size,
                "streamArn": mapping.stream_arn,
            },
            "error": self.error,
        }
        if self.attempts:
            kind = None if self.has_returned else "Unhandled"
            shown["responseContext"] = {"statusCode": 200, "executedVersion": "$LATEST", "functionError": kind}
        return shown


def iso_time(time_ms: int, precision: str = "seconds") -> str:
    """In UTC, as Lambda's events have it."""
    return datetime.fromtimestamp(time_ms / 1000, UTC).isoformat(timespec=precision).replace("+00:00", "Z")
