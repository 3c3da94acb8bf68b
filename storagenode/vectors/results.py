"""Collects the best rows of a search within a limit on bytes, and renders them.

A vector search calls `Ranking.add` with the winners of each range of keys, and `reply` at the end. A `Rank` is
(distance, row key), and the lowest is best. A row's body is its vector as 32-bit floats, some hashes for filters, and
then, from `searched_size` on, the JSON of its other attributes.
"""

from collections.abc import Callable, Sequence
from math import inf
from typing import Final

import numpy as np
import orjson

from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.projection import project
from trizone.dynamo.item import item_size, text_size
from trizone.dynamo.number import normalise
from trizone.dynamo.table import VectorSpace
from trizone.dynamo.values import AttributeValue, dump, load
from trizone.dynamo.vectors.floats import FLOAT_SIZE
from trizone.dynamo.vectors.rows import searched_size
from trizone.storagenode.vectors.scoring import Rank

HELD_BYTES_MAX: Final = 4 << 20
"""The most bytes of rows that a search holds. The reply's limit would be too low, as a projection may shrink them."""


class Ranking:
    """The best rows so far, up to the query's limit.

    If they exceed `HELD_BYTES_MAX`, the list is cut short. No row that ranks at or behind the cut is taken afterwards,
    since the result would have a gap.
    """

    def __init__(self, query: storage_pb2.Query, space: VectorSpace) -> None:
        self._query = query
        self._space = space
        self._ranks: list[Rank] = []
        self._rows: dict[bytes, tuple[int, bytes]] = {}  # row key → (size, body)
        self._cut: Rank = (inf, b"")  # the best rank that was cut off; infinite while there is none

    @property
    def worst(self) -> float:
        """The greatest distance with which a row can still get in."""
        return self._ranks[-1][0] if len(self._ranks) == self._query.limit else self._cut[0]

    def add(self, ranks: Sequence[Rank], stored: Callable[[bytes], bytes | None]) -> None:
        """Merge more ranks in, and keep the best. `stored` gives a row by key, as it was scored. Raises CorruptItem."""
        merged, known = sorted([*self._ranks, *ranks])[: self._query.limit], self._rows
        self._ranks, self._rows, held = [], {}, 0
        for rank in merged:
            if rank >= self._cut or held > HELD_BYTES_MAX:
                self._cut = min(self._cut, rank)
                break
            key = rank[1]
            row = self._rows[key] = known.get(key) or codec.opened(key, stored(key) or b"")
            self._ranks.append(rank)
            held += len(row[1])

    def reply(self) -> storage_pb2.QueryReply:
        """Build the reply. With a projection, this takes long enough to belong outside the event loop."""
        query, space, reply, sent = self._query, self._space, storage_pb2.QueryReply(), 0
        paths = tree.decode_projection(query.projection) if query.projection else None
        for distance, key in self._ranks:
            if query.max_bytes and sent >= query.max_bytes:
                break
            size, body = self._rows[key]
            item = body[searched_size(space) :]
            if paths is None:  # the vector is returned, and counted, only if a projection names it
                size -= FLOAT_SIZE * space.dimensions + text_size(space.attribute)
            else:
                whole = load(item)
                if any(path.steps[0] == space.attribute for path in paths):
                    whole[space.attribute] = _listed(body, space)
                item, size = dump(part := project(paths, whole)), item_size(part)
            reply.hits.add(distance=distance, key=key, item=item, size=size)
            reply.size += size
            sent += len(item)
        reply.count = len(reply.hits)
        # If either limit on bytes has left rows out, `last_key` tells the caller to ask for more.
        if reply.count < len(self._ranks) or (reply.count < query.limit and self._cut[0] < inf):
            reply.last_key = reply.hits[-1].key
        return reply


def _listed(body: bytes, space: VectorSpace) -> AttributeValue:
    """Return the vector as a list of numbers, each with the fewest digits that identify it, so that 0.1 stays 0.1."""
    texts = orjson.dumps(np.frombuffer(body, "<f4", space.dimensions), option=orjson.OPT_SERIALIZE_NUMPY)
    return {"L": [{"N": normalise(text)} for text in texts[1:-1].decode().split(",")]}
