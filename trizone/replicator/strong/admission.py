"""Decides, on a journal's leader, which submitted writes enter the journal: optimistic concurrency control. Pure.

The journal is the Raft log that orders the writes of a strongly consistent global table. A region sends its leader a
*submission*: new rows, and the *base*, the journal position that its table had applied when it computed them.

A row is admitted only if no entry after its submission's base, committed or not, has its key. So every write was
computed from the journal's previous value. A submission may be sent any number of times: a row that was refused is
refused again, and so is one that was admitted, because its own first entry now lies after its base.
"""

from collections import OrderedDict
from typing import Final

from trizone.cluster.wire import regions_pb2

KEY_BYTES_MAX: Final = 2 << 20
"""About how much memory the keys of recent writes may take."""
KEY_OVERHEAD: Final = 100


class JournalAdmission:
    """Tracks the keys recently written in one leader's epoch (Raft term), whose first entry is at `epoch_start`."""

    def __init__(self, epoch_start: int) -> None:
        self._known_after = epoch_start  # the keys that entries up to this position wrote are unknown
        # By key, oldest first: the position and region of its last write.
        self._written: OrderedDict[bytes, tuple[int, str]] = OrderedDict()
        self._bytes = 0

    def entry_of(self, submission: regions_pb2.JournalEntry, position: int) -> bytes:
        """Return the encoded entry to append at `position`, and record its keys as written.

        The entry has only the admitted rows. It lists the indexes of the others: in `lost` if another region has
        written the key since the base, and in `expired` if the same region has, or if the base is too old to check.
        The submitting region retries an expired write, while a lost one may fail with a conflict.
        """
        region, base = submission.region, submission.base
        entry = regions_pb2.JournalEntry(id=submission.id, region=region, ends=submission.ends)
        for index, row in enumerate(submission.rows):
            written_at, writer = self._written.get(row.key, (0, region))  # position 0: no recent write
            if written_at <= base and self._known_after <= base:
                entry.rows.append(row)
                self._record(row.key, position, region)
            else:
                (entry.lost if written_at > base and writer != region else entry.expired).append(index)
        self._evict()
        return entry.SerializeToString()

    def _record(self, key: bytes, position: int, region: str) -> None:
        if self._written.pop(key, None) is None:
            self._bytes += len(key) + KEY_OVERHEAD
        self._written[key] = (position, region)

    def _evict(self) -> None:
        """Forget the oldest keys while over the memory limit. Submissions based before their writes then expire."""
        while self._bytes > KEY_BYTES_MAX:
            key, (self._known_after, _) = self._written.popitem(last=False)
            self._bytes -= len(key) + KEY_OVERHEAD
