"""Document paths: their format in error messages, and the checks for depth, overlap and conflict."""

from collections.abc import Iterable, Sequence
from typing import Any

from trizone.dynamo.expressions.parser import MalformedError

DEPTH_MAX = 32

type Steps = tuple[str | int, ...]


def shown(steps: Steps) -> str:
    """A path as DynamoDB's texts show it: `[a, [0], b]`."""
    return "[" + ", ".join([f"[{step}]" if isinstance(step, int) else step for step in steps]) + "]"


def check_depth(steps: Steps) -> None:
    """Raises `MalformedError` for a path with too many steps."""
    if len(steps) > DEPTH_MAX:
        raise MalformedError(f"The document path has too many nesting levels; nesting levels: {len(steps)}")


def check_apart(paths: Iterable[Steps]) -> None:
    """Raises `MalformedError` if a path equals or is a prefix of another (overlap), or if two paths treat the same
    value as a map and as a list (conflict).
    """
    root = _PathNode(0)
    seen: list[Steps] = []
    for number, path in enumerate(paths):
        place = root
        for step in path:
            place = _enter(place, step, number, path, seen)
        if place.below:
            raise _clash("overlap", seen[place.first], path)
        place.ends = True
        seen.append(path)


class _PathNode:
    """A node in the trie of the paths seen so far."""

    __slots__ = ("below", "ends", "first")

    def __init__(self, first: int) -> None:
        self.below: dict[str | int, _PathNode] = {}
        self.ends = False
        self.first = first  # number of the first path that came here


def _enter(place: _PathNode, step: str | int, number: int, path: Steps, seen: Sequence[Steps]) -> _PathNode:
    """Return the child of `place` for a step of `path`, the path with this `number`. Raises on a clash."""
    below = place.below.get(step)
    if below is None:
        # A node's children are all names or all list indexes, so comparing with one is enough.
        sibling: Any = next(iter(place.below), step)
        if isinstance(sibling, int) is not isinstance(step, int):
            raise _clash("conflict", seen[place.first], path)
        below = place.below[step] = _PathNode(number)
    elif below.ends:
        raise _clash("overlap", seen[below.first], path)
    return below


def _clash(what: str, earlier: Steps, later: Steps) -> MalformedError:
    return MalformedError(
        f"Two document paths {what} with each other; must remove or rewrite one of these paths; "
        f"path one: {shown(earlier)}, path two: {shown(later)}"
    )
