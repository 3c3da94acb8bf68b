"""A replica's in-memory view of its Raft log: the epoch (term) of every position (index), and the newest entries.

The entries themselves are stored in the node's log on disk, which the host writes.

Invariants:
- Positions `first_position` to `last_position` are in the node's log, or on their way there. `first_position` - 1 is
  the position of the snapshot that precedes the log, or 0 if there is none.
- The epoch of every position from `first_position` - 1 on is known. Epochs never fall along a log, so they are kept as
  *spans*: runs of positions with one epoch.
- The entries in memory are the end of the log, without a gap.
"""

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass

from trizone.replication.membership import Membership
from trizone.replication.messages import Entry

ENTRY_OVERHEAD = 64
"""Bytes counted for an entry besides its payload."""


@dataclass(frozen=True, slots=True)
class LogSummary:
    """The recovered log. `spans`: ascending (epoch, first position), starting with the epoch of `first_position` - 1.

    `tail`: entries to cache, ending at `last_position`. It may be empty or omit unapplied entries; the replica requests
    those with `Effects.load` once they are committed.

    `memberships`: (position, membership), rising, of the entries that hold one.
    """

    last_position: int = 0
    spans: tuple[tuple[int, int], ...] = ()
    first_position: int = 1
    tail: tuple[Entry, ...] = ()
    memberships: tuple[tuple[int, Membership], ...] = ()


class Log:
    """The epochs and the cached tail of one replica's log. The host stores the same entries, from `Effects.append`."""

    def __init__(self, summary: LogSummary) -> None:
        assert summary.last_position >= summary.first_position - 1, "a log ends before it begins"
        self.first_position = summary.first_position
        self.last_position = summary.last_position
        self._epochs = [epoch for epoch, _ in summary.spans]
        self._starts = [start for _, start in summary.spans]  # the first position of each of `_epochs`
        assert self._epochs == sorted(set(self._epochs)), "epochs rise along a log"
        assert self._starts == sorted(set(self._starts)), "spans do not overlap"
        assert self.last_position == 0 or self._starts, "the epoch of the last position is not known"
        self._tail = list(summary.tail)
        self.memory_first = self.last_position + 1 - len(self._tail)
        """The position of the first entry in memory, or `last_position` + 1 if there is none."""
        self.memory_bytes = sum(len(entry.payload) + ENTRY_OVERHEAD for entry in self._tail)
        assert not self._tail or self._tail[-1].position == self.last_position, "the tail is the end of the log"

    @property
    def last_epoch(self) -> int:
        """The epoch of the last entry, 0 in an empty log."""
        return self._epochs[-1] if self._epochs else 0

    @property
    def spans(self) -> tuple[tuple[int, int], ...]:
        """The (epoch, first position) of each span, in ascending order."""
        return tuple(zip(self._epochs, self._starts, strict=True))

    def epoch_at(self, position: int) -> int | None:
        """Return the epoch at a position: 0 at position 0, and None after the end or before the oldest known span."""
        if position > self.last_position:
            return None
        index = bisect_right(self._starts, position) - 1
        if index < 0:
            return 0 if position == 0 else None
        return self._epochs[index]

    def last_not_above(self, position: int, epoch: int) -> int:
        """Return the last position, up to `position`, whose epoch is at most `epoch`.

        If another log has `epoch` at `position`, this is the last position at which the two may agree, because that log
        has no higher epoch up to there. So one rejected Append can skip whole epochs.
        """
        index = bisect_right(self._epochs, epoch)
        end = self._starts[index] - 1 if index < len(self._starts) else self.last_position
        return min(position, end)

    def append(self, entries: Sequence[Entry]) -> None:
        """Append entries after the last position."""
        for entry in entries:
            assert entry.position == self.last_position + 1, "a gap in the log"
            if not self._epochs or entry.epoch != self._epochs[-1]:
                assert entry.epoch >= self.last_epoch, "epochs never fall along a log"
                self._epochs.append(entry.epoch)
                self._starts.append(entry.position)
            self.last_position = entry.position
            self.memory_bytes += len(entry.payload) + ENTRY_OVERHEAD
            self._tail.append(entry)

    def cut(self, position: int) -> None:
        """Truncate the log: drop `position` and all after it."""
        kept = max(position - self.memory_first, 0)
        self.memory_bytes -= sum(len(entry.payload) + ENTRY_OVERHEAD for entry in self._tail[kept:])
        del self._tail[kept:]
        self.last_position = position - 1
        self.memory_first = min(self.memory_first, position)
        while self._starts and self._starts[-1] >= position:
            self._starts.pop()
            self._epochs.pop()

    def trim(self, first_position: int) -> None:
        """Drop the positions before `first_position`, which a snapshot covers and the node's log no longer holds."""
        assert self.first_position <= first_position <= self.last_position + 1, "trimmed what is not there"
        self.first_position = first_position
        self.forget(first_position - 1)
        kept = max(bisect_right(self._starts, first_position - 1) - 1, 0)
        del self._starts[:kept]
        del self._epochs[:kept]

    def restart(self, position: int, epoch: int) -> None:
        """Discard the whole log, and continue after a snapshot whose last entry has this position and epoch."""
        self.first_position = self.memory_first = position + 1
        self.last_position = position
        self._epochs, self._starts = [epoch], [position]
        self._tail.clear()
        self.memory_bytes = 0

    def between(self, first: int, last: int) -> tuple[Entry, ...]:
        """Return the entries from `first` through `last`, which must be in memory."""
        assert self.memory_first <= first, "no longer in memory"
        return tuple(self._tail[first - self.memory_first : last + 1 - self.memory_first])

    def take(self, first: int, max_bytes: int) -> tuple[Entry, ...]:
        """Return the entries from `first` on, which must be in memory: as many as fit, and at least one."""
        assert self.memory_first <= first, "no longer in memory"
        start = self.memory_first
        end, room = first, max_bytes
        while end <= self.last_position:
            room -= len(self._tail[end - start].payload) + ENTRY_OVERHEAD
            if room < 0 and end > first:
                break
            end += 1
        return tuple(self._tail[first - start : end - start])

    def forget(self, upto: int) -> None:
        """Evict the entries through `upto` from memory. The node's log still has them."""
        count = min(upto, self.last_position) + 1 - self.memory_first
        if count > 0:
            self.memory_bytes -= sum(len(entry.payload) + ENTRY_OVERHEAD for entry in self._tail[:count])
            del self._tail[:count]
            self.memory_first += count

    def shrink(self, max_bytes: int, upto: int) -> None:
        """Evict the oldest entries, none after `upto`, until the memory holds no more than `max_bytes`."""
        excess, end = self.memory_bytes - max_bytes, self.memory_first - 1
        while excess > 0 and end < upto:
            end += 1
            excess -= len(self._tail[end - self.memory_first].payload) + ENTRY_OVERHEAD
        self.forget(end)
