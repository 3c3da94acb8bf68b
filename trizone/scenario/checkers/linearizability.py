"""Checks that one item's history is linearizable: that a single copy, doing one operation at a time, could give it.

An operation's `found` is the value that its reply showed the item to have had, or `UNKNOWN`. Its `done` is True for
success, False for a refusal, and None for an unknown outcome, in which case it `returned` at the time `FOREVER`.
A "replace" is a put on the condition that the item has the value `expected`. A missing item has the value None.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from trizone.scenario.checkers.history import FOREVER, UNKNOWN, ItemOperation, Value
from trizone.scenario.checkers.search import STEPS_MAX, OrderSearch, Undecided

__all__ = ["Stuck", "Undecided", "after", "check_item", "without_open_puts"]


@dataclass(frozen=True, slots=True)
class Stuck:
    """The evidence that a history is not linearizable.

    `before` is the longest valid order, and `value` the item's value after it. `next` holds the operations that could
    follow by their times, none of which fits.
    """

    before: tuple[ItemOperation, ...]
    value: Value
    next: tuple[ItemOperation, ...]

    def __str__(self) -> str:
        done = "\n".join(f"    {operation}" for operation in self.before[-12:])
        stuck = "\n".join(f"    {operation}" for operation in self.next)
        return f"  after\n{done}\n  the item is {self.value}, and none of these fits:\n{stuck}"


def after(operation: ItemOperation, value: Value) -> tuple[bool, Value]:
    """Return whether the operation's reply is possible for an item with this value, and the value afterwards."""
    if operation.done and operation.found is not UNKNOWN and operation.found != value:
        return False, value
    match operation.kind:
        case "get":
            return True, value
        case "put":
            return True, operation.value
        case "delete":
            return True, None
        case "add":
            assert not isinstance(value, str)
            assert isinstance(operation.value, int)
            return True, (value or 0) + operation.value
        case "replace" if operation.done is False:
            return value != operation.expected and operation.found in (value, UNKNOWN), value
        case "replace":
            return value == operation.expected, operation.value


def check_item(operations: Sequence[ItemOperation], initial: Value = None, steps_max: int = STEPS_MAX) -> Stuck | None:
    """Return None if the history is linearizable, or else the evidence. Raises Undecided after `steps_max` steps."""
    search = _Search(operations, initial)
    return None if search.possible(steps_max) else Stuck(*search.best())


def without_open_puts(operations: Sequence[ItemOperation]) -> Iterator[ItemOperation]:
    """Yield an equivalent history in which every put has ended. It must have only gets, and puts of unique values.

    A put of unknown outcome that nobody read may as well never have happened, and one that was read happened before
    the first such read returned. This spares the search the subsets of an outage's many unknown puts.
    """
    for each in operations:
        if each.returned < FOREVER:
            yield each
        else:
            seen = [read.returned for read in operations if read.found == each.value]
            if seen:
                yield replace(each, returned=max(each.invoked, min(seen)))


class _Search(OrderSearch[ItemOperation, Value]):
    """The search for a valid order of one item's operations. Its state is the item's value."""

    def __init__(self, operations: Sequence[ItemOperation], initial: Value) -> None:
        super().__init__(operations, initial)
        # Written strings that no operation ever saw or expected are interchangeable, so they all count as UNKNOWN.
        observed = {value for each in operations for value in (each.found, each.expected)}
        self._effects = [
            (
                each.kind,
                each.expected,
                each.found if each.done else UNKNOWN,
                UNKNOWN if isinstance(each.value, str) and each.value not in observed else each.value,
            )
            for each in self.operations
        ]
        """A key for each operation's effect. Writes that no operation can tell apart have equal keys."""

    def moves(self, mask: int, value: Value) -> Iterator[tuple[int, Value]]:
        """Yield the index and resulting value of each operation that may follow those in the bit set `mask`.

        The most promising come first. A read that fits now is taken at once, without alternatives. Of writes with the
        same effect, only the one that returned first is tried: in any valid order it can swap places with the others.
        """
        changes: dict[object, tuple[int, Value]] = {}
        for at in sorted(self.candidates(mask), key=lambda at: self.operations[at].returned):
            operation = self.operations[at]
            fits, new_value = after(operation, value)
            if not fits:
                continue
            if operation.returned < FOREVER and (operation.kind == "get" or operation.done is False):
                yield at, value
                return
            # An operation of unknown outcome may be left out, so it is only worth trying if it changes the value.
            if operation.returned < FOREVER or new_value != value:
                changes.setdefault(self._effects[at], (at, new_value))
        yield from changes.values()
