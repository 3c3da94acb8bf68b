"""What a consumer of change rows provides to the reader loop.

On the leader, each reader has a `Feed`. A *backfill* (`reader.fill`) also sends the items that are older than the
reader, by logging TOUCH entries that name their keys.

In each pass, `reader_loop.py` calls `wants`, `take`, `fill_step` and `send`, as far as they apply. From time to time it
*checkpoints*: it logs `confirmed` as the reader's new position. The loop proposes any log entry that a method returns.
"""

from collections.abc import Callable
from math import inf
from typing import Final, NamedTuple

from trizone.dynamo.change import Touch
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.changes.readers import Fill, Reader
from trizone.storagenode.state.changes.slices import ChangeSlice, expect_changes, read_changes
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.paging.probe import RowProbe

TINY_BYTES: Final = 1 << 20
TINY_SHARE: Final = 8
"""A backlog is tiny below `TINY_BYTES`, and in a table that fills a disk only if it is below this part of its store."""


class Feed:
    """One reader of one partition, for one term of leadership. By default it reads and confirms nothing.

    The loop keeps `reader` equal to the applied state. Methods that read the store may raise CorruptItem.
    """

    def __init__(self, hosted: HostedReplica, reader: Reader) -> None:
        self.hosted = hosted
        self.reader = reader
        self.is_deferred = False
        """Whether the feed reads nothing until somebody needs its changes, or the loop's next tick."""
        self.is_expiring = False
        """Whether `expire` has taken only a step, and must be called again soon."""

    @property
    def confirmed(self) -> int:
        """The position up to which the destination has every change durably."""
        return self.reader.position

    @property
    def filled(self) -> bool:
        """Whether the destination has all items that predate the reader."""
        fill = self.reader.fill
        return fill is not None and fill.done and self.confirmed >= fill.position

    @property
    def is_streamed(self) -> bool:
        """Whether a stream keeps the changes that wait for this reader too, so that giving them up frees nothing."""
        ranges, position = self.hosted.partition.readers.streams.values(), self.confirmed
        return any(each.trimmed <= position for each in ranges)

    @property
    def tiny_bytes(self) -> int:
        """The size below which even a table that fills a disk keeps this reader's backlog."""
        return min(TINY_BYTES, self.hosted.store.space().live // TINY_SHARE)

    def wants(self) -> int | None:
        """The position after which to read; None if there is no room for more."""
        return None

    def expect_step(self, probe: RowProbe) -> None:
        """Tell the probe which rows the loop's next step will read for this feed, besides those of a backfill."""
        if (after := self.wants()) is not None and after < self.hosted.partition.applied.position:
            expect_changes(after, probe)
            if self.reader.fill is not None and after < self.reader.fill.position:
                for _, row in read_changes(probe.rehearsal, after).rows:
                    probe.expect_rows(layout.ITEM, row.keys if isinstance(row, Touch) else ())

    def expect_fill(self, _through: bytes, _probe: RowProbe, /) -> None:
        """Tell the probe which rows `fill_step` will read after this key."""

    def expect_expiry(self, _before_ms: int, _probe: RowProbe, /) -> None:
        """Tell the probe which rows `expire` will read."""

    def take(self, changes: ChangeSlice) -> None:
        """Accept the slice that follows the position from `wants`."""

    def fills_itself(self) -> bool:
        """Return whether the feed runs its unfinished backfill itself for now, so that `fill_step` must wait."""
        return False

    def fill_step(self, _fill: Fill, /) -> bytes | None:
        """The next TOUCH entry of an unfinished backfill; None while the destination is busy."""
        return None

    def give_up(self) -> bytes | None:
        """Return the entry that drops changes before their retention ends, if they must go. Called on each tick."""
        return None

    def send(self) -> None:
        """Start sending without blocking. Wake the loop when a reply arrives."""

    def expire(self, _before_ms: int, /) -> bytes | None:
        """The entry that gives up the changes made before this time, if there are any."""
        return None

    def close(self) -> None:
        """The reader was removed, or the term has ended."""


class Consumer(NamedTuple):
    """One kind of reader.

    Its progress is checkpointed on each tick of the loop, and sooner after `checkpoint_seconds` or `checkpoint_items`.
    That bounds what a new leader resends. `Feed.expire` is called for changes older than `retention` seconds.
    """

    open: Callable[[HostedReplica, Reader], Feed]
    checkpoint_seconds: float = inf
    checkpoint_items: float = inf
    retention: float = inf
