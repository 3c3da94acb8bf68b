"""Encodes and parses the identifiers of DynamoDB Streams: ARNs, sequence numbers and iterators.

Each partition of a table has a chain of shards. A sequence number encodes a record's position in its partition: a 1,
the log position in 20 digits, and the record's number within the entry in 5. Sequence numbers therefore have a fixed
length, and increase within a shard and on into its child.
"""

import re
import struct
from base64 import b64decode, b64encode
from binascii import Error as Base64Error
from hashlib import blake2b
from typing import Final, NamedTuple

from trizone.api.arns import _ARN, parse_stream_arn
from trizone.api.tables.attachments import stream_owner
from trizone.api.tables.stream_definitions import is_readable
from trizone.api.tables.table_description import table_arn
from trizone.dynamo.errors import ApiError, resource_not_found, validation
from trizone.dynamo.table import Table, TableStream
from trizone.router.core.context import RequestContext

ITERATOR_SECONDS: Final = 15 * 60
"""How long an iterator can be used."""
GET_RECORDS_BYTES_MAX: Final = 1 << 20

_SEQUENCE = re.compile(r"1(\d{20})(\d{5})")
_NUMBER_MAX = 99_999
# An iterator's version, table id, partition id, log position, record number, and time of issue.
_TOKEN = struct.Struct(">BQQQIQ")
_SHARD = struct.Struct(">Q")
"""Follows the token in version 2. Version 1 is of a partition's first shard."""
_DIGEST_BYTES = 8


class RecordPosition(NamedTuple):
    """A record's position in its shard. Position 0 means the oldest available record."""

    position: int
    number: int = 0


class ShardIterator(NamedTuple):
    """The decoded content of a shard iterator.

    `table` and `partition` are ids, and `label` names the stream. `shard` is the time in milliseconds at which the
    shard opened, or 0 for the partition's first.
    """

    table: int
    label: str
    partition: int
    place: RecordPosition
    issued_ms: int
    shard: int = 0


HORIZON: Final = RecordPosition(0)


def stream_arn(table: Table, stream: TableStream, region: str, account_id: str) -> str:
    """The stream's ARN."""
    return f"{table_arn(region, account_id, table.name)}/stream/{stream.label}"


def shard_start(first: int) -> RecordPosition:
    """The StartingSequenceNumber of a shard that begins after position `first`. It is below all its records."""
    return RecordPosition(first, _NUMBER_MAX)


def find_stream(arn: str, context: RequestContext) -> tuple[Table, TableStream]:
    """The stream of this ARN, enabled or not, and its table.

    Raises `ValidationException` for an invalid ARN, and `ResourceNotFoundException` for a missing stream.
    """
    region, account, name, label = parse_stream_arn(arn)
    is_local = (region, account) == (context.region, context.account_id)
    if is_local and (found := _find(name, label, context)) is not None:
        return found
    raise resource_not_found(f"Requested resource not found: Stream: {arn} not found")


def _find(name: str, label: str, context: RequestContext) -> tuple[Table, TableStream] | None:
    table = stream_owner(context.catalog.topology, name, label)
    for stream in readable_streams(table, context) if table is not None else ():
        if stream.label == label:
            assert table is not None
            return table, stream
    return None


def readable_streams(table: Table, context: RequestContext) -> list[TableStream]:
    """The table's streams that can be read."""
    now = context.clock.wall()
    return [stream for stream in table.streams if is_readable(stream, now)]


# --- sequence numbers ---


def sequence_number(place: tuple[int, int]) -> str:
    """The sequence number of the record at a place: a `RecordPosition` or, faster, a plain tuple."""
    return "1%020d%05d" % place  # noqa: UP031  half the time of an f-string


def place_of(sequence: str) -> RecordPosition | None:
    """Parse a sequence number; None if it does not have our format."""
    parts = _SEQUENCE.fullmatch(sequence)
    return None if parts is None else RecordPosition(int(parts[1]), int(parts[2]))


# --- iterators ---


def encode_iterator(iterator: ShardIterator, arn: str) -> str:
    """The text that a client gets: it begins with the stream's ARN, as DynamoDB's do, and the rest is opaque."""
    version = 2 if iterator.shard else 1
    data = _TOKEN.pack(version, iterator.table, iterator.partition, *iterator.place, iterator.issued_ms)
    if iterator.shard:
        data += _SHARD.pack(iterator.shard)
    return f"{arn}|{version}|{b64encode(data + _digest(data, arn)).decode()}"


def decode_iterator(text: str) -> tuple[str, ShardIterator]:
    """The stream's ARN and the iterator. Raises `ValidationException` for an invalid iterator."""
    arn, _, rest = text.partition("|")
    parts = _ARN.fullmatch(arn)
    try:
        data = b64decode(rest.partition("|")[2], validate=True)
    except Base64Error, ValueError:
        raise invalid_iterator() from None
    if parts is None or len(data) - _TOKEN.size - _DIGEST_BYTES not in (0, _SHARD.size):
        raise invalid_iterator()
    _, table, partition, position, number, issued_ms = _TOKEN.unpack_from(data)
    shard = int.from_bytes(data[_TOKEN.size : -_DIGEST_BYTES], "big")
    # The ARN's fifth group is the stream's label.
    iterator = ShardIterator(table, parts[5], partition, RecordPosition(position, number), issued_ms, shard)
    # Encoding it again checks the version and the digest.
    if encode_iterator(iterator, arn) != text:
        raise invalid_iterator()
    return arn, iterator


def check_age(iterator: ShardIterator, now: float) -> None:
    """Raises `ExpiredIteratorException` for an iterator that is too old at `now`, in seconds since the epoch."""
    if now * 1000 > iterator.issued_ms + ITERATOR_SECONDS * 1000:
        raise expired_iterator()


def expired_iterator() -> ApiError:
    """The error for an iterator that is too old."""
    return ApiError("ExpiredIteratorException", "The provided iterator exceeds the maximum age allowed.")


def invalid_iterator() -> ApiError:
    """The error for an iterator that was never issued."""
    return validation("Invalid ShardIterator")


def trimmed_data() -> ApiError:
    """The error for a position whose records were trimmed."""
    return ApiError("TrimmedDataAccessException", "The data you are trying to access has been trimmed.")


def _digest(data: bytes, arn: str) -> bytes:
    return blake2b(data + arn.encode(), digest_size=_DIGEST_BYTES).digest()
