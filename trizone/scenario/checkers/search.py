"""Searches for a sequential order that explains concurrent operations: the core of a linearizability check.

The algorithm is Wing and Gong's ("Testing and Verifying Concurrent Objects", 1993): take next any operation that began
before every other remaining one had returned, and backtrack when none fits. It adds Lowe's cache of the (operations
done, state) pairs already tried ("Testing for linearizability", 2017). An operation whose outcome is unknown never
returned: it may take effect at any time after it began, or never.
"""

from abc import ABC, abstractmethod
from collections.abc import Hashable, Iterator, Sequence
from typing import Final, Protocol

FOREVER: Final = float("inf")
STEPS_MAX: Final = 400_000


class Undecided(Exception):  # noqa: N818
    """The search reached its limit of steps without a result."""


class Timed(Protocol):
    """An operation with a start and an end time. `returned` is FOREVER if its outcome is unknown."""

    invoked: float
    returned: float


class OrderSearch[O: Timed, S: Hashable](ABC):
    """A depth-first search from the state `initial`. Subclasses define the operations' effects in `moves`.

    A `mask` is the set of operations that are already ordered: bit i stands for `operations[i]`.
    """

    def __init__(self, operations: Sequence[O], initial: S) -> None:
        self.operations = sorted(operations, key=lambda operation: operation.invoked)
        self._initial = initial
        self._known = sum(1 << at for at, operation in enumerate(self.operations) if operation.returned < FOREVER)
        """The mask of the operations with a known outcome, all of which an order must contain."""
        self._best: tuple[list[int], S, int] = ([], initial, 0)
        """The longest order found so far, with its final state and its mask."""

    @abstractmethod
    def moves(self, mask: int, state: S) -> Iterator[tuple[int, S]]:
        """Yield the index and resulting state of each operation that may come next, the most promising first."""

    def possible(self, steps_max: int = STEPS_MAX) -> bool:
        """Return whether a valid order exists. Raises Undecided after `steps_max` steps."""
        seen: set[tuple[int, S]] = set()
        order: list[int] = []
        stack = [(0, self.moves(0, self._initial))]
        for _ in range(steps_max):
            mask, moves = stack[-1]
            if mask & self._known == self._known:
                return True
            move = next(moves, None)
            if move is None:
                stack.pop()
                if not stack:
                    return False
                order.pop()
                continue
            at, state = move
            mask |= 1 << at
            if (mask, state) in seen:
                continue
            seen.add((mask, state))
            order.append(at)
            if len(order) > len(self._best[0]):
                self._best = (list(order), state, mask)
            stack.append((mask, self.moves(mask, state)))
        raise Undecided(f"no verdict on {len(self.operations)} operations after {steps_max} steps")

    def candidates(self, mask: int) -> list[int]:
        """Return the indexes of the remaining operations that no other remaining one must precede."""
        operations = self.operations
        found: list[int] = []
        at = _first_open(mask)
        first_return = FOREVER
        while at < len(operations) and operations[at].invoked <= first_return:
            if not mask >> at & 1:
                found.append(at)
                first_return = min(first_return, operations[at].returned)
            at += 1
        return [at for at in found if operations[at].invoked <= first_return]

    def best(self) -> tuple[tuple[O, ...], S, tuple[O, ...]]:
        """Return the longest valid order, the state after it, and the candidates of which none could follow."""
        order, state, mask = self._best
        operations = self.operations
        return (
            tuple([operations[at] for at in order]),
            state,
            tuple([operations[at] for at in self.candidates(mask)]),
        )


def _first_open(mask: int) -> int:
    """Return the index of the lowest bit that is not set."""
    return (~mask & (mask + 1)).bit_length() - 1
