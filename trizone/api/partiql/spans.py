"""Narrows a SELECT on one partition key to the spans of rows that its filter can match.

So `sk IN [1, 9]` reads two rows, not all between them. A *row key* is an item's key, encoded as ordered bytes.
"""

from collections.abc import Callable, Iterable, Sequence

from trizone.api.partiql.planning import equated, is_range_of
from trizone.cluster.runtime.steps import Steps
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions import tree
from trizone.dynamo.table import KeySchema

type Span = tuple[bytes, bytes]
"""Row keys from the first, inclusive, to the second, exclusive."""


class Spans:
    """The spans within one key condition. `bounds` returns the span of a key condition, or raises ApiError."""

    def __init__(
        self, key_condition: tree.Condition, keys: KeySchema, bounds: Callable[[tree.Condition], Span]
    ) -> None:
        self._keys = keys
        self._bounds = bounds
        self._whole = bounds(key_condition)
        self._partition_key = next(tree.parts_of(key_condition, tree.And))  # the planner puts its equality first

    def matching(self, condition: tree.Condition | None) -> Steps[list[Span]]:
        """Return disjoint spans in ascending order that hold every row that meets the condition, and perhaps others."""
        match condition:
            case None:
                return [self._whole]
            case tree.And():
                spans = [self._whole]
                for part in tree.parts_of(condition, tree.And):
                    spans = _intersection(spans, (yield from self.matching(part)))
                return spans
            case tree.Or():
                return (yield from self._matching_any(tree.parts_of(condition, tree.Or)))
            case tree.In(operand, choices):
                return (yield from self._matching_any(tree.Compare("=", operand, choice) for choice in choices))
        yield
        return _intersection([self._whole], [self._of_comparison(condition)])

    def _matching_any(self, conditions: Iterable[tree.Condition]) -> Steps[list[Span]]:
        parts = []
        for condition in conditions:
            spans = yield from self.matching(condition)
            parts.append(spans)
        return _union(parts)

    def _of_comparison(self, condition: tree.Condition) -> Span:
        """Return the span of a comparison on a key attribute, or the whole span for any other condition."""
        try:
            if equated(condition, self._keys.hash[0]) is not None:
                return self._bounds(condition)
            if self._keys.range and is_range_of(condition, self._keys.range[0]):
                return self._bounds(tree.And(self._partition_key, condition))
        except ApiError:
            pass  # no key can have this value, so the filter decides
        return self._whole


def _intersection(left: Sequence[Span], right: Sequence[Span]) -> list[Span]:
    """Intersect two ascending lists of disjoint spans."""
    common = []
    i = j = 0
    while i < len(left) and j < len(right):
        left_start, left_end = left[i]
        right_start, right_end = right[j]
        start = max(left_start, right_start)
        end = min(left_end, right_end)
        if start < end:
            common.append((start, end))
        if left_end == end:
            i += 1
        else:
            j += 1
    return common


def _union(parts: Iterable[Sequence[Span]]) -> list[Span]:
    """Return all the spans in ascending order, with overlapping ones merged."""
    merged: list[Span] = []
    for start, end in sorted(span for part in parts for span in part):
        if merged and start < merged[-1][1]:
            merged[-1] = (merged[-1][0], max(merged[-1][1], end))
        else:
            merged.append((start, end))
    return merged
