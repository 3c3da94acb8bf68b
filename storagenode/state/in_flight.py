"""The leader's record of changes that are proposed and not yet applied.

A Raft leader evaluates the next write before earlier log entries have reached its store. It therefore looks in these
maps first, and only then in the store.
"""

from typing import Any


class InFlight[K, V](dict[K, tuple[int, V]]):
    """Key → the position of the last proposed entry that changes it, and the new value.

    It extends dict because every write looks up several of these maps.
    """

    __slots__ = ()

    def put(self, key: K, position: int, value: V) -> None:
        """Record that the entry proposed at `position` sets this value."""
        self[key] = (position, value)

    def applied_to(self, position: int) -> None:
        """Drop the changes of entries up to `position`, which the store now holds."""
        later = [(key, change) for key, change in self.items() if change[0] > position]
        self.clear()
        self.update(later)


class InFlightMaps:
    """Creates all of a partition's `InFlight` maps, so that none outlives its entries or the leadership term."""

    __slots__ = ("_maps",)

    def __init__(self) -> None:
        self._maps: list[InFlight[Any, Any]] = []

    def new_map(self) -> InFlight[Any, Any]:
        """An empty map that is pruned and cleared with the others."""
        self._maps.append(InFlight())
        return self._maps[-1]

    def applied_to(self, position: int) -> None:
        """Drop the changes of entries up to `position`."""
        for changes in filter(None, self._maps):  # skips the empty maps
            changes.applied_to(position)

    def abandon(self) -> None:
        """Drop all changes after losing leadership."""
        for changes in self._maps:
            changes.clear()
