"""Tracks which shards of a stream may be read, and from which position. It works with any stream of DynamoDB's kind.

A reader, such as a trigger's consumer, passes each listing of shards to `ShardCursor.update`, reads the shards that are
`ready`, and writes its progress into `positions`.

An item's changes move from a shard to one of its children, so a shard is ready only once its parent is done. A shard is
done if its position is `FINISHED`, or if a descendant has a position. The second rule lets old `FINISHED` entries go,
so that the positions grow with the partitions and not with the age of the stream.
"""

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
    """Return the positions from which a reader skips all existing records of these shards, and gets only new ones."""
    shards = list(shards)
    cursor = ShardCursor({shard.id: shard.head for shard in shards})
    cursor.update(shards)
    return cursor.positions


class ShardCursor:
    """A reader's progress through the shards of one stream.

    `positions` is the checkpoint: by shard id, where to go on reading. The cursor interprets only `OLDEST` and
    `FINISHED`; any other position is opaque to it.
    """

    def __init__(self, positions: Mapping[str, str] = {}) -> None:
        self.positions = dict(positions)
        self._parents: dict[str, str] = {}  # the parent's id, or "", for each shard of the last listing

    def update(self, shards: Iterable[ShardInfo]) -> None:
        """Take a new listing of all shards, and drop the `FINISHED` entries that are no longer needed.

        Those are the entries of shards that are no longer listed, and of shards whose only child has a position.
        """
        self._parents = parents = {shard.id: shard.parent for shard in shards}
        children = Counter(parents.values())
        # A shard that split keeps its entry: its children expire in other partitions, possibly before it does.
        implied = {parent for shard, parent in parents.items() if shard in self.positions and children[parent] == 1}
        self.positions = {
            shard: position
            for shard, position in self.positions.items()
            if position != FINISHED or (shard in parents and shard not in implied)
        }

    def ready(self) -> dict[str, str]:
        """Return the shards to read now, with their positions. They include those that expired unfinished."""
        unfinished = self.unfinished()
        # A shard that has expired no longer names its children, so it may be an ancestor of any orphan.
        has_expired = not unfinished.keys() <= self._parents.keys()

        def must_wait(shard: str) -> bool:
            parent = self._parents.get(shard, "")
            is_orphan = bool(parent) and parent not in self._parents and shard not in self.positions
            return parent in unfinished or (has_expired and is_orphan)

        return {shard: position for shard, position in unfinished.items() if not must_wait(shard)}

    def unfinished(self) -> dict[str, str]:
        """Return all shards that are not done, with their positions. A shard that was never read is at `OLDEST`."""
        ancestors: set[str] = set()
        for shard in self.positions:
            while (shard := self._parents.get(shard, "")) and shard not in ancestors:
                ancestors.add(shard)
        known = dict.fromkeys(self._parents, OLDEST) | self.positions
        return {shard: position for shard, position in known.items() if position != FINISHED and shard not in ancestors}

    @property
    def lacks_children(self) -> bool:
        """Whether more shards must appear, unless the stream is disabled.

        That is so if none is listed, or if a finished shard has no child.
        """
        parents = set(self._parents.values())
        return not parents or any(at == FINISHED and shard not in parents for shard, at in self.positions.items())
