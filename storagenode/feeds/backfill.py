"""Runs a reader's backfill so that a damaged store cannot leave items out of it.

A *backfill* sends a partition's existing items to a new global index or region. The leader logs TOUCH entries, each of
which names some keys, and the destination's `Feed` then sends those items. `Fill` is the progress that the log records:
`through` is the key after which a new leader resumes, and `position` that of the last TOUCH entry.

`reader_loop.py` calls `step` repeatedly on the leader, and proposes each entry that it returns.
"""

from trizone.storagenode.feeds.feed import Feed
from trizone.storagenode.replicas.verified_copy import VerificationTurns, VerifiedCopy
from trizone.storagenode.state.changes.readers import Fill
from trizone.storagenode.state.commands.indexes import TouchCommand, decode_touch, encode_touch
from trizone.storagenode.storage.paging.probe import RowProbe


class Backfill:
    """One term's part of a backfill. It sends items in rounds, and verifies the store after each.

    The log records only verified progress, so the next leader sends again whatever this one may have missed.
    """

    def __init__(self, feed: Feed, fill: Fill, turns: VerificationTurns) -> None:
        self.through = fill.through
        """The last key that was sent."""
        self.copy = VerifiedCopy(feed.hosted, turns)
        """The round's reads. While it `is_verifying`, `step` has more to do without any event."""
        self._feed = feed
        self._round_end: TouchCommand | None = None  # the round's last touch, once all of its keys are listed

    def expect_step(self, verified_rows: int, probe: RowProbe) -> None:
        """Tell the probe which rows the next step will read."""
        if self._round_end is None:
            self._feed.expect_fill(self.through, probe)
        else:
            self.copy.expect_step(verified_rows, probe)

    def step(self, fill: Fill, verified_rows: int) -> bytes | None:
        """Return the next TOUCH entry if one is due, or verify `verified_rows` rows. Raises CorruptItem, StoreBroken.

        The previous entry must be applied.
        """
        if self._round_end is None:
            if (entry := self._feed.fill_step(fill._replace(through=self.through))) is None:
                return None
            touch = decode_touch(entry)
            self.through = touch.through
            self.copy.note_read(len(touch.keys))
            if touch.done or self.copy.has_full_round:
                self._round_end = touch
            if touch.keys:  # log them with the old `through`, since this progress is not verified yet
                return encode_touch(touch.index, touch.keys, fill.through, done=False)
        return self._end_round(fill, verified_rows)

    def _end_round(self, fill: Fill, verified_rows: int) -> bytes | None:
        """Take a step of verification. Once it has passed, return the entry that records the round's progress.

        It begins only when the destination has confirmed the round: entries name only keys, so until then the feed
        still reads items from the store.
        """
        if self._round_end is None or self._feed.confirmed < fill.position or not self.copy.step(verified_rows):
            return None
        last, self._round_end = self._round_end, None
        return encode_touch(last.index, (), last.through, done=last.done)
