"""The order in which DynamoDB's error messages list a set of names: that of a `java.util.HashSet`."""

import struct
from collections.abc import Iterable

_BUCKETS_MIN = 16
_LOAD_FACTOR = 0.75


def in_hash_order(names: Iterable[str]) -> list[str]:
    """The distinct names by their bucket, and within a bucket in the order given."""
    distinct = dict.fromkeys(names)
    buckets = _BUCKETS_MIN
    while len(distinct) > buckets * _LOAD_FACTOR:
        buckets *= 2
    return sorted(distinct, key=lambda name: _spread_hash(name) % buckets)


def _spread_hash(text: str) -> int:
    """Return Java's `String.hashCode`, with its high bits mixed in as `HashMap` does."""
    code = 0
    for (unit,) in struct.iter_unpack(">H", text.encode("utf-16-be", "surrogatepass")):
        code = (31 * code + unit) & 0xFFFFFFFF
    return code ^ (code >> 16)
