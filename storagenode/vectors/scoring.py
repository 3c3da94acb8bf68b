"""Finds the nearest rows of some blocks. It runs outside the event loop.

A `BlockView` is a matrix of `vectors`. For each row it also has the key, the vector's squared length (`squares`), the
`hashes` of the attributes that filters can name, and whether the row is `alive` or must be ignored.

One pass in 32 bits bounds every distance, by the worst rounding error that a dot product can have. Only the rows that
these bounds cannot rule out are computed in 64 bits. So the result does not depend on the processor's kernels, nor on
how rows are divided among blocks and partitions.
"""

import heapq
from collections.abc import Iterator, Mapping, Sequence
from itertools import accumulate
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from trizone.dynamo.table import Distance
from trizone.storagenode.vectors.blocks import BlockView

type Rank = tuple[float, bytes]
"""A distance, of which the lowest is best, and the row key that breaks ties."""
type _Doubles = NDArray[np.float64]

EXACT_ROWS: Final = 128
"""Computed in 64 bits at a time."""
SELECTIVE: Final = 0.2
"""If filters pass less than this share of a block, copying those rows is faster than scoring all."""


class WantedRows(NamedTuple):
    """What a search wants.

    These are the `top` rows nearest to `vector` that rank behind `after`, where the previous page ended. `filters` maps
    columns of a view's `hashes` to the hash that a row must have there.
    """

    vector: bytes
    distance: Distance
    top: int
    filters: Mapping[int, bytes]
    after: Rank


def nearest(views: Sequence[BlockView], wanted: WantedRows, worst: float) -> list[Rank]:
    """The best rows, in order. Those with a distance above `worst` may be missing."""
    query = np.frombuffer(wanted.vector, "<f4")
    # The rows of all views are numbered consecutively, and `ends` has the number at which each view ends.
    ends = list(accumulate(len(view.alive) for view in views))
    dots, passing = np.zeros(ends[-1], np.float32), np.concatenate([view.alive for view in views])
    with np.errstate(all="ignore"):
        for view, end in zip(views, ends, strict=True):
            part = slice(end - len(view.alive), end)
            _score(view, query, wanted.filters, passing[part], dots[part])
        lower, upper = _bounds(wanted.distance, dots, np.concatenate([view.squares for view in views]), query)
        passing &= upper >= wanted.after[0]  # drops the rows that are certainly nearer than the previous page's end
        # If `top` rows certainly lie beyond that end, no winner is further away than the top-th of their upper bounds.
        if len(certain := upper[passing & (lower > wanted.after[0])]) >= wanted.top:
            worst = min(worst, np.partition(certain, wanted.top - 1)[wanted.top - 1])
        candidates = np.flatnonzero(passing & (lower <= worst))
        ranks = _exact_ranks(views, ends, candidates, wanted.distance, query.astype(np.float64))
        return heapq.nsmallest(wanted.top, (rank for rank in ranks if rank > wanted.after))


def _score(
    view: BlockView,
    query: NDArray[np.float32],
    filters: Mapping[int, bytes],
    passing: NDArray[np.bool_],
    dots: NDArray[np.float32],
) -> None:
    """Narrow `passing` and fill `dots`. Each row is multiplied alone: a whole matrix would use further threads."""
    for column, value in filters.items():
        passing &= view.hashes[:, column] == value
    if filters and np.count_nonzero(passing) < SELECTIVE * len(passing):
        dots[passing] = np.matmul(view.vectors[passing, None], query)[:, 0]
    else:
        np.matmul(view.vectors[:, None], query, out=dots[:, None])


def _bounds(
    distance: Distance, rounded: NDArray[np.float32], squares: _Doubles, query: NDArray[np.float32]
) -> tuple[_Doubles, _Doubles]:
    """The least and the most that each distance can be. `rounded` are the dot products in 32 bits."""
    square, dots = np.square(query, dtype=np.float64).sum(), rounded.astype(np.float64)
    lengths = np.sqrt(squares * square)
    # The rounding of products and sums, their underflow, and the rounding of the steps in 64 bits.
    errors = lengths * ((len(query) + 2) * 2.0**-23) + len(query) * 2.0**-125 + (squares + square) * 2.0**-38
    if not (finite := np.isfinite(rounded)).all():  # an overflow in 32 bits says nothing about the distance
        dots[~finite], errors[~finite] = 0, np.inf
    if distance == "DOT_PRODUCT":
        return -dots - errors, errors - dots
    if distance == "COSINE":
        return _cosine_distances(dots + errors, lengths), _cosine_distances(dots - errors, lengths)
    estimates = squares + square - 2 * dots
    return np.sqrt(np.maximum(estimates - 2 * errors, 0)), np.sqrt(estimates + 2 * errors)


def _exact_ranks(
    views: Sequence[BlockView], ends: Sequence[int], rows: NDArray[np.intp], distance: Distance, query: _Doubles
) -> Iterator[Rank]:
    """Yield the ranks of `rows`, computed in 64 bits. Their rising numbers count through all views."""
    for view, end, part in zip(views, ends, np.split(rows, np.searchsorted(rows, ends[:-1])), strict=True):
        for start in range(0, len(part), EXACT_ROWS):
            places = part[start : start + EXACT_ROWS] - (end - len(view.alive))
            distances = _distances(distance, view.vectors[places].astype(np.float64), query)
            yield from zip(distances.tolist(), [view.keys[place] for place in places.tolist()], strict=True)


def _distances(distance: Distance, vectors: _Doubles, query: _Doubles) -> _Doubles:
    if distance == "EUCLIDEAN":
        squares: _Doubles = np.square(vectors - query).sum(axis=1)
        return np.sqrt(squares)
    dots: _Doubles = (vectors * query).sum(axis=1)
    if distance == "DOT_PRODUCT":
        return -dots
    return _cosine_distances(dots, np.sqrt(np.square(vectors).sum(axis=1) * np.square(query).sum()))


def _cosine_distances(dots: _Doubles, lengths: _Doubles) -> _Doubles:
    """Return 1 - cosine, from dot products and products of lengths. A zero vector counts as orthogonal to all."""
    return np.where(lengths > 0, 1 - np.clip(dots / lengths, -1, 1), 1.0)
