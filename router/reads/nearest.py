"""Merges the partitions' replies to a search into its best hits, and says which range to ask again. Pure.

Each partition returns its nearest rows, the *hits*, ordered by distance and key. A reply may be cut short, which leaves
a *remainder*. A hit is *certain* once no remainder can hold a better one. SearchVectors calls `add` for each reply,
asks for `next_remainder` until there is none, and then calls `body`.
"""

import struct
from bisect import bisect_right
from typing import Final, NamedTuple

import orjson

from trizone.cluster.key_range import KeyRange
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.capacity import VECTOR_BYTES_MIN
from trizone.dynamo.errors import validation
from trizone.dynamo.table import VectorSpace
from trizone.dynamo.vectors.floats import FLOAT_SIZE

RESPONSE_BYTES_MAX: Final = 16 << 20
"""Of the results' JSON."""
FLOAT_MAX: Final = (2 - 2.0**-23) * 2.0**127
_FLOAT: Final = struct.Struct("<f")


class _Hit(NamedTuple):
    """One hit, copied out of its protobuf message, whose parts would keep the whole reply in memory."""

    distance: float
    key: bytes
    item: bytes
    size: int


class Remainder(NamedTuple):
    """The rows of `keys` that come after this distance and key, and that no reply has had."""

    distance: float
    key: bytes
    keys: KeyRange


class BestHits:
    """The best `count` hits so far. It never holds more, however many partitions reply."""

    def __init__(self, count: int) -> None:
        self._count = count
        self._hits: list[_Hit] = []
        self._remainders: list[Remainder] = []
        self.missing = count
        """How many results are not certain yet: the limit of the next calls."""

    def add(self, keys: KeyRange, reply: storage_pb2.QueryReply) -> None:
        """Take the reply for a range. Of a row that a write has moved between two replies, the better hit stays."""
        hits, held = reply.hits, self._hits
        # The partition may have more if the reply has reached its size limit (`last_key`) or the requested count.
        if hits and (reply.last_key or len(hits) >= self.missing):
            self._remainders.append(Remainder(hits[-1].distance, hits[-1].key, keys))
        known = {hit.key for hit in held}
        # The distance and key that a hit must beat, once the list is full.
        worst = held[-1][:2] if len(held) == self._count else None
        for hit in hits:
            if worst is not None and (hit.distance, hit.key) > worst:
                break
            if hit.key not in known:
                held.append(_Hit(hit.distance, hit.key, hit.item, hit.size))
        held.sort()
        del held[self._count :]

    def next_remainder(self) -> Remainder | None:
        """Once all calls are answered: what to ask for next, or None if the results are complete.

        Raises a ValidationException as soon as the certain results are too large.
        """
        first = min(self._remainders, key=_rank, default=None)
        certain = len(self._hits) if first is None else bisect_right(self._hits, _rank(first), key=_rank)
        if sum(len(hit.item) for hit in self._hits[:certain]) > RESPONSE_BYTES_MAX:
            raise validation(
                "The search results exceed the maximum response size of 16 MB. "
                "Use a lower TopK, or a ProjectionExpression with fewer attributes."
            )
        self.missing = self._count - certain
        if first is None or not self.missing:
            return None
        self._remainders.remove(first)
        return first

    def body(self, space: VectorSpace, *, with_capacity: bool) -> bytes:
        """The response. DynamoDB does not publish its formula for the capacity; ours grows as that does."""
        # Nodes negate a dot product, so that a smaller distance is always better.
        sign = -1 if space.distance == "DOT_PRODUCT" else 1
        parts = [b'{"SearchResults":[']
        for hit in self._hits:
            start = b',{"Item":' if len(parts) > 1 else b'{"Item":'
            parts += (start, hit.item, b',"Score":%b}' % orjson.dumps(_score(sign * hit.distance)))
        parts.append(b"]")
        if with_capacity:
            size = FLOAT_SIZE * space.dimensions * (1 + len(self._hits)) + sum(hit.size for hit in self._hits)
            parts.append(b',"ConsumedCapacity":{"VectorSearchRequestBytes":%d.0}' % max(VECTOR_BYTES_MIN, size))
        return b"".join((*parts, b"}"))


def _rank(row: _Hit | Remainder) -> tuple[float, bytes]:
    return row.distance, row.key


def _score(exact: float) -> float:
    """The nearest finite 32-bit float. Adding zero turns -0.0 into 0.0."""
    rounded: float = _FLOAT.unpack(_FLOAT.pack(max(-FLOAT_MAX, min(FLOAT_MAX, exact))))[0]
    return rounded + 0.0
