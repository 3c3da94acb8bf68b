"""Estimates a request's flow and weight from its bytes, for `router/queueing/fair_queue.py`. Pure.

The requests of one operation on one table form a *flow*, and flows take turns. A request's *weight* is an estimate, in
bytes, of the memory and work that it takes.

A waiting request is not decoded, since that can take twenty times its size. The estimate only orders requests, so an
unusual spelling of the JSON changes no result.
"""

import re
from collections.abc import Hashable
from typing import Final, NamedTuple

from trizone.cluster.runtime.steps import Steps, map_steps, slices

WEIGHT_MIN: Final = 32 << 10
"""The weight of a small request. A flow runs 256 such requests at once."""
VALUE_WEIGHT: Final = 128
"""The weight of one JSON object. Many small attributes cost far more than one long string of their size."""
MEMBER_WEIGHT: Final = 8 << 10
"""The weight of a statement, or of a transaction's item. A batch's items weigh less: they share calls to nodes."""
COUNTED_MEMBERS_MAX: Final = 100
TARGET_BYTES_MAX: Final = 100
"""A flow's name keeps this much of the header X-Amz-Target."""
SAMPLE_BYTES: Final = 64 << 10
"""Only the beginning of a larger body is counted, and only its two ends are searched for the table."""
WHOLE_COUNT_BYTES: Final = 1 << 20
"""From this size on all objects are counted, because a sample could miss hundreds of megabytes of them."""

_TABLE = re.compile(rb'"TableName"\s{0,99}:\s{0,99}"([^"]{1,1024})')
FIRST_TABLE = re.compile(rb'"RequestItems"\s{0,99}:\s{0,99}\{\s{0,99}"([^"]{1,1024})')
STATEMENT_TABLE = re.compile(rb'(?i)(?:from|into|update)(?:\s|\\[nrt"]){1,99}([\w.-]{1,255})')
SHARD = re.compile(rb'"ShardIterator"\s{0,99}:\s{0,99}"([^"|]{1,1024})')


class Weight(NamedTuple):
    """How an operation's requests are weighed. `table` finds the name of the flow, and `member` occurs once per member.

    `has_few_calls`: a small body means few calls to nodes, and no reply that the router assembles.
    """

    table: re.Pattern[bytes] = _TABLE
    member: bytes = b""
    minimum: int = WEIGHT_MIN
    per_member: int = MEMBER_WEIGHT
    has_few_calls: bool = False


FEW_CALLS: Final = Weight(has_few_calls=True)


def flow_and_weight(target: bytes, weight: Weight, body: bytes) -> tuple[Hashable, int]:
    """Return the name of the request's flow, and its weight. Large bodies have their own flow, so small ones pass."""
    table, member, weight_min, member_weight, _ = weight
    size = len(body)
    sample = body[:SAMPLE_BYTES]
    found = table.search(sample)
    counted = VALUE_WEIGHT * sample.count(b"{")
    if member:
        counted += member_weight * min(sample.count(member), COUNTED_MEMBERS_MAX)
    is_large = size > SAMPLE_BYTES
    if is_large:
        found = found or table.search(body, size - SAMPLE_BYTES)
        counted = counted * size // SAMPLE_BYTES
    flow = (target[:TARGET_BYTES_MAX], found[1] if found else b"", is_large)
    return flow, max(weight_min, size + counted)


def flow_and_whole_weight(target: bytes, weight: Weight, body: bytes) -> Steps[tuple[Hashable, int]]:
    """Do the work of `flow_and_weight` for a body of `WHOLE_COUNT_BYTES` or more, counting all its objects in steps."""
    flow, sampled = flow_and_weight(target, weight, body)
    counts = yield from map_steps(lambda part: part.count(b"{"), slices(body))
    return flow, max(sampled, len(body) + VALUE_WEIGHT * sum(counts))
