"""Which shards of a stream may be read, and from where. It works with any stream of DynamoDB's kind.

An item's changes move from a shard to one of its children, so a shard is ready only once its parent is done. A shard is
done if it is marked as finished, or if a descendant has a position. The second rule lets old marks go, so that the
positions grow with the partitions and not with the age of the stream.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

OLDEST: Final = ""
"""The position of a shard's oldest record."""
FINISHED: Final = "finished"
"""The position after the last record of a closed shard."""


class ShardInfo(msgspec.Struct, frozen=True, omit_defaults=True):
    """A listed shard. `head` is the position after its newest record, or `FINISHED` if it is closed."""

    id: str
    parent: str = ""
    head: str = FINISHED


def latest(shards: Iterable[ShardInfo]) -> dict[str, str]:
    """The positions that skip all records which these shards have."""
    shards = list(shards)
    cursor = ShardCursor({shard.id: shard.head for shard in shards})
    cursor.update(shards)
    return cursor.positions


class ShardCursor:
    """`positions` is the checkpoint: by shard, where to go on. Other positions than these two are the reader's own."""

    def __init__(self, positions: Mapping[str, str] = {}) -> None:
        self.positions = dict(positions)
        self._parents: dict[str, str] = {}

    def update(self, shards: Iterable[ShardInfo]) -> None:
        """Take a new list of all shards, and drop the marks that say nothing any more."""
        self._parents = parents = {shard.id: shard.parent for shard in shards}
        children = Counter(parents.values())
        # The mark of a split stays: its children expire in other partitions, possibly before it does.
        implied = {parent for shard, parent in parents.items() if shard in self.positions and children[parent] == 1}
        self.positions = {
            shard: position
            for shard, position in self.positions.items()
            if position != FINISHED or (shard in parents and shard not in implied)
        }

    def ready(self) -> dict[str, str]:
        """The shards to read now, with their positions. They include those that expired unfinished."""
        left = self.unfinished()
        # A shard that has expired no longer names its children, so it may be an ancestor of any orphan.
        has_expired = not left.keys() <= self._parents.keys()

        def waits(shard: str) -> bool:
            parent = self._parents.get(shard, "")
            is_orphan = bool(parent) and parent not in self._parents and shard not in self.positions
            return parent in left or (has_expired and is_orphan)

        return {shard: position for shard, position in left.items() if not waits(shard)}

    def unfinished(self) -> dict[str, str]:
        """All shards that are not done, with their positions."""
        passed: set[str] = set()
        for shard in self.positions:
            while (shard := self._parents.get(shard, "")) and shard not in passed:
                passed.add(shard)
        known = dict.fromkeys(self._parents, OLDEST) | self.positions
        return {shard: position for shard, position in known.items() if position != FINISHED and shard not in passed}

    @property
    def lacks_children(self) -> bool:
        """Whether the list must grow unless the stream is disabled: it is empty, or a finished shard has no child."""
        parents = set(self._parents.values())
        return not parents or any(at == FINISHED and shard not in parents for shard, at in self.positions.items())
