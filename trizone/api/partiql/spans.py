"""The row keys of one partition key that a filter can match: `sk IN [1, 9]` reads two rows, not all between them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TypeAlias

from trizone.api.partiql.planning import equated, is_range_of, parts_of
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions import tree
from trizone.dynamo.table import KeySchema

Span: TypeAlias = tuple[bytes, bytes]
"""Row keys from the first, inclusive, to the second, exclusive."""


class Spans:
    """Narrows one key condition. `bounds` gives the span of a key condition, or raises ApiError."""

    def __init__(
        self, key_condition: tree.Condition, keys: KeySchema, bounds: Callable[[tree.Condition], Span]
    ) -> None:
        self._keys = keys
        self._bounds = bounds
        self._whole = bounds(key_condition)
        self._partition_key = next(parts_of(key_condition, tree.And))

    def matching(self, condition: tree.Condition | None) -> list[Span]:
        """Disjoint spans in ascending order. They hold every row that meets the condition, and may hold others."""
        match condition:
            case None:
                return [self._whole]
            case tree.And():
                spans = [self._whole]
                for part in parts_of(condition, tree.And):
                    spans = _intersection(spans, self.matching(part))
                return spans
            case tree.Or():
                return _union(map(self.matching, parts_of(condition, tree.Or)))
            case tree.In(operand, choices):
                return _union(self.matching(tree.Compare("=", operand, choice)) for choice in choices)
        return _intersection([self._whole], [self._of_comparison(condition)])

    def _of_comparison(self, condition: tree.Condition) -> Span:
        try:
            if equated(condition, self._keys.hash[0]) is not None:
                return self._bounds(condition)
            if self._keys.range and is_range_of(condition, self._keys.range[0]):
                return self._bounds(tree.And(self._partition_key, condition))
        except ApiError:
            pass  # no key can have this value, so the filter decides
        return self._whole


def _intersection(left: Sequence[Span], right: Sequence[Span]) -> list[Span]:
    common, i, j = [], 0, 0
    while i < len(left) and j < len(right):
        start, end = max(left[i][0], right[j][0]), min(left[i][1], right[j][1])
        if start < end:
            common.append((start, end))
        i, j = (i + 1, j) if left[i][1] == end else (i, j + 1)
    return common


def _union(parts: Iterable[Sequence[Span]]) -> list[Span]:
    merged: list[Span] = []
    for start, end in sorted(span for part in parts for span in part):
        if merged and start < merged[-1][1]:
            merged[-1] = (merged[-1][0], max(merged[-1][1], end))
        else:
            merged.append((start, end))
    return merged
