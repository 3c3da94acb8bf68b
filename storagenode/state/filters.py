"""Applies a filter to many stored items at once, and decodes only the values that it names. Pure.

Each predicate runs over the *columns* of its operands, which have one opened value for each item (`stored_values.py`).
AND and OR pass only the undecided *rows*, the numbers of items, to their right side. A filter may have 300 predicates
and a value 400 KB, so the work comes in `Steps`. It is counted in bytes of JSON, not timed, to keep runs repeatable.
"""

from collections.abc import Callable, Sequence
from functools import partial
from itertools import compress
from typing import Any, Final, NamedTuple

from msgspec import Raw

from trizone.cluster.runtime.steps import Steps
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.condition import predicate_of
from trizone.dynamo.expressions.operands import contains, size_of
from trizone.dynamo.expressions.prefilter import prefilter
from trizone.dynamo.expressions.stored_values import AttributePicker, EncodedColumns, dump_encoded, open_value
from trizone.dynamo.values import AttributeValue, dump

STEP_BYTES = 128 << 10
"""The work after which a step ends. Opening this much of the densest JSON takes about a millisecond."""
VALUE_BYTES: Final = 24
"""The work of passing one value to a predicate, however short it is."""
MEMBER_BYTES: Final = 2
"""The work of comparing with one member of a request's list or set."""
SEARCH_SPEEDUP: Final = 64
"""Comparing or searching an opened value is so many times as fast as opening it."""
BINARY_SPEEDUP: Final = 4
"""The same for a binary, which a predicate decodes each time."""


class _Column(NamedTuple):
    """An operand's value in each item, and the mean work of looking at one."""

    values: Sequence[Any]
    value_bytes: int

    def of(self, rows: Sequence[int]) -> Sequence[Any]:
        """Return the values in these rows, which are in ascending order."""
        values = self.values
        return values if len(rows) == len(values) else [values[row] for row in rows]


class ItemFilter:
    """A request's filter, for all slices of a page. `values` are the request's, by slot."""

    def __init__(self, condition: tree.Condition, values: Sequence[AttributeValue]) -> None:
        self._condition = condition
        self._values = values
        self._prefilter = prefilter(condition, values)
        self._picker = AttributePicker(tree.attributes_of(condition))

    def passing(self, bodies: list[bytes], size: int) -> Steps[list[bytes]]:
        """Return those of the items' JSON texts for which the filter holds. `size` is the sum of the items' sizes."""
        if self._prefilter is not None:
            bodies = self._prefilter(bodies, size)
        if not bodies:
            return bodies
        evaluation = _Evaluation(EncodedColumns(self._picker.pick(bodies)), len(bodies), self._values)
        yield from evaluation.spend(sum(map(len, bodies)))
        rows = yield from evaluation.matching(self._condition, list(range(len(bodies))))
        return [bodies[row] for row in rows]


class _Evaluation:
    """Evaluates conditions on `count` items. It opens a column when a predicate first needs it."""

    def __init__(self, encoded: EncodedColumns, count: int, values: Sequence[AttributeValue]) -> None:
        self._encoded = encoded
        self._count = count
        self._values = values
        self._columns: dict[tree.Operand, _Column] = {}
        self._texts: dict[int, Raw] = {}  # of the request's values, by slot
        self._spent = 0

    def matching(self, node: tree.Condition, rows: list[int]) -> Steps[list[int]]:
        """Return those of the rows for which the condition holds. Both lists are in ascending order."""
        if not rows:
            return rows
        match node:
            case tree.And(left, right):
                rows = yield from self.matching(left, rows)
                return (yield from self.matching(right, rows))
            case tree.Or(left, right):
                first = yield from self.matching(left, rows)
                second = yield from self.matching(right, _without(rows, first))
                return sorted(first + second)
            case tree.Not(condition):
                return _without(rows, (yield from self.matching(condition, rows)))
        test, operands = predicate_of(node)
        if type(node) is tree.Contains:
            sought = self._text(node.member.slot) if type(node.member) is tree.Value else None
            test = partial(_opened_contains, sought)
        return list(compress(rows, (yield from self._apply(test, operands, rows))))

    def spend(self, work: int) -> Steps[None]:
        """Count work that is done, and end the step if it has had enough."""
        self._spent += work
        if self._spent >= STEP_BYTES:
            self._spent = 0
            yield

    def _apply(
        self, function: Callable[..., Any], operands: Sequence[tree.Operand], rows: Sequence[int]
    ) -> Steps[list[Any]]:
        """Return the function's result for the operands' values in each row."""
        for operand in operands:
            if operand not in self._columns:
                self._columns[operand] = yield from self._column(operand)
        columns = [self._columns[operand] for operand in operands]
        row_bytes = sum([VALUE_BYTES + column.value_bytes for column in columns])
        rows_at_once = max(1, STEP_BYTES // row_bytes)
        results: list[Any] = []
        for start in range(0, len(rows), rows_at_once):
            some = rows[start : start + rows_at_once]
            results += map(function, *[column.of(some) for column in columns])
            yield from self.spend(row_bytes * len(some))
        return results

    def _column(self, operand: tree.Operand) -> Steps[_Column]:
        match operand:
            case tree.Value(slot):
                text = self._text(slot)
                yield from self.spend(len(text))
                return _Column([open_value(text)] * self._count, _work_of(self._values[slot], len(text)))
            case tree.Size(argument):
                return _Column((yield from self._apply(size_of, (argument,), range(self._count))), 0)
            case tree.Path(steps):
                return (yield from self._opened(steps))
        raise AssertionError(operand)

    def _text(self, slot: int) -> Raw:
        """Return the JSON of a request's value."""
        if slot not in self._texts:
            self._texts[slot] = Raw(dump(self._values[slot]))
        return self._texts[slot]

    def _opened(self, steps: tuple[str | int, ...]) -> Steps[_Column]:
        """Open the values at a path, and first each container on the way to them."""
        for depth in range(1, len(steps) + 1):
            values, json_bytes = self._encoded.opened(steps[:depth])
            yield from self.spend(json_bytes + VALUE_BYTES * self._count)
        return _Column(values, json_bytes // self._count)


def _work_of(value: AttributeValue, json_bytes: int) -> int:
    """Return the work of using a request's value for one row.

    It must not be far too high. A busy node pauses between steps, so a step for each row would delay a page by seconds.
    """
    ((kind, content),) = value.items()
    if kind == "B":
        return json_bytes // BINARY_SPEEDUP
    return json_bytes // SEARCH_SPEEDUP + (MEMBER_BYTES * len(content) if type(content) is list else 0)


def _opened_contains(sought: Raw | None, container: AttributeValue | None, member: AttributeValue | None) -> bool:
    """Do what `contains` does for opened values. The elements of a list are encoded, so the member must be too.

    `sought` is the member's JSON if that is the same for all rows.
    """
    if container is None or member is None:
        return False
    return (sought or Raw(dump_encoded(member))) in container["L"] if "L" in container else contains(container, member)


def _without(rows: list[int], others: list[int]) -> list[int]:
    return sorted(set(rows).difference(others))
