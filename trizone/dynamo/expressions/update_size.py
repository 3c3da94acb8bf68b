"""The size of an UpdateExpression with its values, which UpdateItem limits to that of an item.

DynamoDB checks this before the condition and without reading the item. The costs are those that AWS's fidelity tests
measure, and dynoxide's for a list index. No source measures `list_append`; it counts as `if_not_exists` does.

A value's *slot* is its index in the request's list of values. The sizes below are in bytes.
"""

from collections.abc import Sequence

from trizone.dynamo.expressions.tree import Add, Arithmetic, IfNotExists, ListAppend, Operand, Path, Set, Update, Value
from trizone.dynamo.item import text_size, value_size
from trizone.dynamo.values import AttributeValue

_EXPRESSION_SIZE = 3
_WRITE_SIZE = 19  # SET and ADD
_CLEAR_SIZE = 1  # REMOVE and DELETE; the operand of DELETE is free
_MAP_STEP_SIZE = 4
_LIST_STEP_SIZE = 1
_ARITHMETIC_SIZE = 49
_FUNCTION_SIZE = 54


class UpdateSize:
    """The size of one update expression as a function of the request's values."""

    __slots__ = ("_fixed", "_slots")

    def __init__(self, update: Update) -> None:
        self._fixed = _EXPRESSION_SIZE
        self._slots: dict[int, int] = {}  # how often each value is used
        for action in update:
            self._fixed += _path_size(action.path)
            if isinstance(action, Set | Add):
                self._fixed += _WRITE_SIZE
                self._count(action.operand if isinstance(action, Set) else action.value)
            else:
                self._fixed += _CLEAR_SIZE

    def with_values(self, values: Sequence[AttributeValue]) -> int:
        """Bytes of the expression with these values, in slot order."""
        size = self._fixed
        for slot, uses in self._slots.items():
            size += uses * value_size(values[slot])
        return size

    def _count(self, operand: Operand) -> None:
        waiting = [operand]
        while waiting:
            match waiting.pop():
                case Value(slot):
                    self._slots[slot] = self._slots.get(slot, 0) + 1
                case Path() as path:
                    self._fixed += _path_size(path)
                case Arithmetic(_, left, right):
                    self._fixed += _ARITHMETIC_SIZE
                    waiting += (left, right)
                case ListAppend(left, right) | IfNotExists(left, right):
                    self._fixed += _FUNCTION_SIZE
                    waiting += (left, right)


def _path_size(path: Path) -> int:
    steps = (_LIST_STEP_SIZE if isinstance(step, int) else _MAP_STEP_SIZE + text_size(step) for step in path.steps[1:])
    return text_size(str(path.steps[0])) + sum(steps)
