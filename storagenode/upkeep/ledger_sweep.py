"""Deletes the expired rows of the ledger partitions that this node leads.

If an attempt's router dies, recovery commits or cancels its marks as the row says. `settling.py` periodically calls
`next_expired`, and passes the result to `delete`.

A committed row may go only once no partition holds a mark of its attempt: recovery would cancel such a mark. Under
steady load one row expires for every transaction, so a slice of rows shares its calls and log entries.
"""

import asyncio
import logging
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from hashlib import blake2b
from itertools import compress, islice

from trizone.cluster import ledger
from trizone.cluster.ledger import Row, ledger_call, row_of
from trizone.cluster.runtime.clock import Clock, may_delete_by_age
from trizone.cluster.settlement import SettlementCaller, finish
from trizone.dynamo import codec
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import next_key
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.clock_history import ClockHistory
from trizone.storagenode.storage.paging.fetcher import PageLatch
from trizone.storagenode.storage.paging.probe import RowProbe

SLICE_ROWS = 256
"""Ledger rows scanned per sweep."""
ROW_BYTES = 16 << 10
"""The size of a row with a hundred items."""
BACKLOG_ROWS = SLICE_ROWS // 4
"""A slice with this many expired rows is followed immediately, so deletion keeps up with any transaction rate."""
WALK_SECONDS = 2.0
"""The pause between two full scans of the ledger."""

_log = logging.getLogger(__name__)


@dataclass(slots=True)
class _Walk:
    """A scan of a ledger partition: where it resumes, and the earliest time."""

    start: bytes = b""
    not_before: float = 0.0
    latch: PageLatch = field(default_factory=PageLatch)

    def expect_slice(self, probe: RowProbe) -> None:
        probe.expect_items(self.start, SLICE_ROWS, SLICE_ROWS * ROW_BYTES)


class LedgerSweep:
    """Walks through ledger partitions slice by slice. A row that cannot be deleted waits for the next walk."""

    def __init__(self, clock: Clock, find: Callable[[int], HostedReplica | None], requests: SettlementCaller) -> None:
        """`find(partition)` returns this node's replica."""
        self._clock = clock
        self._find = find
        self._requests = requests
        self.walks: dict[int, _Walk] = {}  # by partition

    def next_expired(self, hosted: HostedReplica) -> list[Row]:
        """Advance the partition's walk by one slice, and return the expired rows in it."""
        walk = self.walks.setdefault(hosted.partition_id, _Walk())
        now = self._clock.boottime()
        if now < walk.not_before or not may_delete_by_age(self._clock):
            return []
        if not walk.latch.opens(hosted.pages, hosted.store, walk.expect_slice, lambda: None):
            return []  # the next sweep goes on
        try:
            with closing(hosted.store.scan(walk.start, b"")) as found:
                rows = list(islice(found, SLICE_ROWS))
            for key, stored in rows:
                codec.verify(key, stored)
        except DAMAGE as error:
            hosted.found_damage(error)
            return []
        if len(rows) == SLICE_ROWS:
            walk.start = next_key(rows[-1][0])
        else:
            walk.start, walk.not_before = b"", now + WALK_SECONDS
        history, now_ms = hosted.partition.items.clock.history, int(self._clock.wall() * 1000)
        expired = [stored for _, stored in rows if _written_ms(stored, history, now_ms) < now_ms - ledger.ROW_MS]
        return [row for stored in expired if (row := row_of(codec.body_of(stored))) is not None]

    async def delete(self, hosted: HostedReplica, rows: list[Row]) -> None:
        """Delete these expired rows, and those of the next slices while there is a backlog."""
        while await self._delete_slice(rows) >= BACKLOG_ROWS and hosted.owns_keys:
            await hosted.pages.fetch(hosted.store, self.walks.get(hosted.partition_id, _Walk()).expect_slice)
            rows = self.next_expired(hosted) if hosted.owns_keys else []

    async def _delete_slice(self, rows: list[Row]) -> int:
        """Delete the rows whose marks are gone, and return the number of deletes that were answered.

        Where this node cannot see that for itself, it first repeats the commit, which removes any mark that is left.
        """
        table = self._requests.topology.internal_table(ledger.PURPOSE)
        assert table is not None, "the rows were read from it"
        finished: list[Row] = []
        unsure: list[Row] = []
        for row in rows:
            (finished if self._is_finished_here(row) else unsure).append(row)
        finished += compress(unsure, await asyncio.gather(*map(self._resend_commit, unsure)))
        deletes = [ledger_call(table, ledger.forget(row), _deletion_id(row)) for row in finished]
        return sum(not isinstance(result, ApiError) for result in await self._requests.call_all(deletes))

    def _is_finished_here(self, row: Row) -> bool:
        """Whether this node holds the lease for every item of the row, and the attempt has no mark left on any."""
        for item in row.items:
            try:
                hosted = self._find(self._requests.topology.partition_for(item.table, item.key).id)
            except LookupError:
                return False
            if hosted is None or not (hosted.owns_keys and hosted.holds_lease()):
                return False
            if hosted.partition.items.marks.may_hold(item.key, row.attempt):
                return False
        return True

    async def _resend_commit(self, row: Row) -> bool:
        """Send the commit to the partitions of the row's items again, and return whether all have confirmed it."""
        try:
            await finish(self._requests, row.attempt, row.items, commit=True)
        except ApiError as error:
            _log.debug("an expired row of the ledger stays for now: %s", error)
            return False
        return True


def _written_ms(stored: bytes, history: ClockHistory, now_ms: int) -> int:
    """Return the time of a row's last write, corrected if the partition's clock was ever set back (`rewinds`)."""
    time_ms = codec.stamp_milliseconds(codec.summary_of(stored)[2])  # the third field is the write's timestamp
    return history.ages_from(codec.header_of(stored).position, time_ms, now_ms) if history.rewinds else time_ms


def _deletion_id(row: Row) -> int:
    """The operation id for deleting this version of a row. With one, the deletes of a slice share log entries."""
    version = b"%b %d %d" % (row.transaction, row.at_ms, row.version)
    return int.from_bytes(blake2b(version, digest_size=8).digest(), "big") or 1  # 0 would mean no id
