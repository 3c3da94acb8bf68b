"""Pagination of Query and Scan: page limits, start keys, and the assembly of node replies into a response."""

from collections.abc import Mapping
from fractions import Fraction
from math import ceil
from typing import Any

from trizone.cluster.cost import page_cost, read_size
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.capacity import PAGE_BYTES_MAX, READ_UNIT_SIZE
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.keys import HASH_SIZE
from trizone.dynamo.values import Item, canonical_item
from trizone.router.core.consumed import consumed_member
from trizone.router.reads.query_range import QueryRange
from trizone.router.reads.read_target import INVALID_START, ReadTarget

HASHES = 1 << 8 * HASH_SIZE


class Page:
    """Accumulates a response from node replies. `limit` is the request's Limit, 0 for none."""

    __slots__ = (
        "_charged_size",
        "_count",
        "_fetched_units",
        "_last_key",
        "_limited",
        "_rounded_sizes",
        "_scanned_count",
        "_size",
        "admitted",
        "brief",
        "bytes_left",
        "items",
        "last_key_attributes",
        "limit_left",
    )

    def __init__(self, limit: int, *, brief: bool = False) -> None:
        self.brief = brief
        """The request asks for no capacity."""
        self.limit_left = limit
        self._limited = limit > 0
        self.bytes_left = PAGE_BYTES_MAX
        self.items: list[bytes] = []
        """The items as comma-separated JSON, in chunks by reply."""
        self._count = 0
        self._scanned_count = 0
        # The bytes read, for the page's limit and for its cost. They differ only for items with indexed vectors.
        self._size = self._charged_size = 0
        # The read units of the whole items that a local index has fetched from its table.
        self._fetched_units = 0
        # Both sizes as the last `round_up` left them.
        self._rounded_sizes = (0, 0)
        self.admitted = False
        """A partition has served part of the page, so no other may throttle it."""
        self._last_key = self.last_key_attributes = b""
        """The last row's key, and the same as JSON, if its partition may have more rows; otherwise empty."""

    def add(self, reply: storage_pb2.QueryReply) -> bool:
        """Add a partition's rows. Returns True if the page is full."""
        if items := reply.items:  # each access copies the bytes
            self.items.append(items)
        self._count += reply.count
        self._scanned_count += reply.scanned_count
        self._size += reply.size
        self._charged_size += read_size(reply)
        self._fetched_units += reply.fetched_units
        read = self._size + self._fetched_units * READ_UNIT_SIZE
        self.bytes_left = max(1, PAGE_BYTES_MAX - read)  # the next partition gives at least one row
        self.admitted = True
        self._last_key, self.last_key_attributes = reply.last_key, reply.last_key_attributes
        if self._limited:
            self.limit_left -= reply.scanned_count
            if self.limit_left <= 0:
                return True
        # A node sends a last key only if it has stopped at a limit.
        return bool(self._last_key)

    def count_missing_item(self) -> bool:
        """Count a read of a key without an item toward the limit. Returns True if the page is full."""
        self.limit_left -= self._limited
        return self._limited and self.limit_left <= 0

    def end_in(self, keys: QueryRange) -> None:
        """Omit the last key if no row of the range can follow it."""
        if self._last_key and keys.ends_at(self._last_key):
            self.last_key_attributes = b""

    def round_up(self) -> None:
        """Charge the rows since the last call as a read of their own: whole units, and at least one."""
        size, charged = self._rounded_sizes
        size += max(1, ceil((self._size - size) / READ_UNIT_SIZE)) * READ_UNIT_SIZE
        charged += max(1, ceil((self._charged_size - charged) / READ_UNIT_SIZE)) * READ_UNIT_SIZE
        self.bytes_left = max(1, self.bytes_left - (size - self._size))
        self._size, self._charged_size = self._rounded_sizes = size, charged

    def body(self, request: Mapping[str, Any], target: ReadTarget) -> bytes:
        """The answer's body."""
        parts = [b'{"Count":%d' % self._count]
        if request.get("Select") != "COUNT":
            parts += (b',"Items":[', b",".join(self.items), b"]")
        parts.append(b',"ScannedCount":%d' % self._scanned_count)
        if self.last_key_attributes:
            parts += (b',"LastEvaluatedKey":', self.last_key_attributes)
        parts += (self.consumed(request, target), b"}")
        return b"".join(parts)

    def consumed(self, request: Mapping[str, Any], target: ReadTarget) -> bytes:
        """`,"ConsumedCapacity":{…}` where the request asks for it."""
        detail = request.get("ReturnConsumedCapacity")
        if detail is None:
            return b""
        consistent = request.get("ConsistentRead", False)
        cost = page_cost(self._charged_size, self._fetched_units, target.table, target.index, consistent=consistent)
        return consumed_member(target.table, cost, detail)


# --- where a page begins ---


def canonical_start_key(request: Mapping[str, Any]) -> Item | None:
    """ExclusiveStartKey in canonical form, not yet checked against a table. Raises ApiError."""
    raw = request.get("ExclusiveStartKey")
    if raw is None:
        return None
    try:
        return canonical_item(raw)
    except ApiError as error:
        if error.type == "ValidationException" and error.current_message is None:  # only the older layer raises it
            raise validation(f"{INVALID_START}: {error.message}") from None
        raise


# --- segments ---


def segment_of(request: Mapping[str, Any]) -> tuple[int, int]:
    """(Segment, TotalSegments) of a Scan, (0, 1) for one that is not parallel. Raises ValidationException."""
    segment, total = request.get("Segment"), request.get("TotalSegments")
    if segment is None and total is None:
        return 0, 1
    if total is None:
        raise validation(
            "The TotalSegments parameter is required but was not present in the request "
            "when Segment parameter is present"
        )
    if segment is None:
        raise validation(
            "The Segment parameter is required but was not present in the request "
            "when parameter TotalSegments is present"
        )
    if segment >= total:
        raise validation("The Segment parameter is zero-based and must be less than parameter TotalSegments")
    return segment, total


def segment_hashes(segment: int, total: int) -> tuple[bytes, bytes]:
    """The first and last hash of a segment: the space of hashes cut into equal ranges."""
    low, end = segment * HASHES // total, (segment + 1) * HASHES // total
    return low.to_bytes(HASH_SIZE, "big"), (end - 1).to_bytes(HASH_SIZE, "big")


def is_segment_start(hash_: bytes) -> bool:
    """Whether a segment begins at this hash, for any TotalSegments up to DynamoDB's maximum of a million."""
    # A segment begins at the fraction Segment / TotalSegments of all hashes, so try the closest such fraction.
    nearest = Fraction(int.from_bytes(hash_[:HASH_SIZE], "big"), HASHES).limit_denominator(1_000_000)
    return nearest < 1 and segment_hashes(nearest.numerator, nearest.denominator)[0] == hash_


def check_start_in_segment(row: bytes, segment: int, total: int) -> None:
    """Raises ValidationException for a start key of another segment."""
    low, high = segment_hashes(segment, total)
    if not low <= row[:HASH_SIZE] <= high:
        raise validation(
            "The provided starting key is invalid: Invalid ExclusiveStartKey. Please use ExclusiveStartKey "
            f"with correct Segment. TotalSegments: {total} Segment: {segment}"
        )
