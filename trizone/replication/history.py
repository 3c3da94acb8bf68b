"""Tracks the memberships (Raft's configurations) in a replica's log. The last one is in force, committed or not.

Invariants:
- Positions (log indexes) rise. The first membership is the *base*, in force where the log starts; its position is 0 if
  the log began with it.
- When an entry is replaced, its membership is removed, and the previous one is in force again.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence

from trizone.replication.membership import Membership
from trizone.replication.messages import MEMBERSHIP, Entry


class History:
    """The memberships in one log. `memberships`: at least one (position of its entry, membership), in log order."""

    def __init__(self, memberships: Sequence[tuple[int, Membership]]) -> None:
        assert memberships, "a log stands on some membership"
        self._positions = [position for position, _ in memberships]
        self._memberships = [membership for _, membership in memberships]
        assert self._positions == sorted(set(self._positions)), "memberships lie in order"

    @property
    def current(self) -> Membership:
        """The membership in force."""
        return self._memberships[-1]

    @property
    def position(self) -> int:
        """The position of the entry that holds the current membership."""
        return self._positions[-1]

    def at(self, position: int) -> Membership:
        """Return the membership in force after `position`, which must not precede the log's base."""
        return self._memberships[max(bisect_right(self._positions, position) - 1, 0)]

    def append(self, entries: Iterable[Entry]) -> bool:
        """Record the memberships in newly appended entries. Return whether there were any."""
        has_found = False
        for entry in entries:
            if entry.kind == MEMBERSHIP:
                self._positions.append(entry.position)
                self._memberships.append(Membership.decode(entry.payload))
                has_found = True
        return has_found

    def cut(self, position: int) -> bool:
        """Remove the memberships from `position` on, except the base. Return whether any was removed."""
        kept = max(bisect_left(self._positions, position), 1)
        has_removed = kept < len(self._positions)
        del self._positions[kept:]
        del self._memberships[kept:]
        return has_removed

    def forget(self, upto: int) -> None:
        """Trim the history through `upto`. The membership in force there becomes the base."""
        count = bisect_right(self._positions, upto) - 1
        if count > 0:
            del self._positions[:count]
            del self._memberships[:count]

    def restart(self, position: int, membership: Membership) -> None:
        """Reset the history to the given membership at `position`."""
        self._positions, self._memberships = [position], [membership]
