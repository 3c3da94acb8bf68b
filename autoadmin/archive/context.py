"""Holds what the archiving tasks of all tables share: access to the cluster, and limits on concurrency and rates.

Each table has a task (table_archiver.py) that works in short *steps*. It uploads *runs*, which are objects of sorted
rows, and a *manifest* that lists them. A table is *locked* while its encryption key cannot be used.
"""

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from trizone.autoadmin.archive.activity import Activity
from trizone.autoadmin.archive.ages import Ages
from trizone.autoadmin.archive.needs import Needs
from trizone.autoadmin.archive.node_turns import NodeTurns
from trizone.autoadmin.executor import Control
from trizone.cluster.archive.encoding import ArchiveKeyError
from trizone.cluster.archive.keys import as_archive_errors, unwrapped, without_keys
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.encryption.envelope import TableCipher
from trizone.cluster.encryption.key_ring import KeyRing
from trizone.cluster.requests.executor import Executor
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.pace import Pace, TimeShare
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.settings import AutoAdminSettings
from trizone.dynamo.table import TableKeys

TABLES_AT_ONCE: Final = 8
SLOW_TABLES_MAX: Final = 24
SLOW_S: Final = 2.0
"""A step that takes longer counts against `SLOW_TABLES_MAX` instead of `TABLES_AT_ONCE`, if there is room."""
PARTS_AT_ONCE: Final = 24
"""So many parts of snapshots are copied at once. Each holds one run in memory, and two more copies while it uploads."""
UPLOADS_PER_SECOND = 36
"""The rate of small uploads, over all tables. Each costs a run, a manifest and their checks, however small it is."""
UPLOAD_WAIT_MAX_S: Final = 12.0
"""The longest delay of a small upload. Nodes keep a change for two uploads, and count it as a backlog after 30 s."""
JOBS_SHARE: Final = 0.4
"""The share of auto-admin's time that snapshots and backups get beside clients."""
SHORT_GRACE_S = 60.0
"""The longest grace period while the archive is short of space."""
SHORT_OF_SPACE_S: Final = 600.0
"""How long the archive counts as short of space after it has refused an object."""


class Turns:
    """Bounds how many tables work at once, and with that their memory: a step holds a few runs at most.

    A slow step is not given up, because that would only repeat it. It lets another table begin instead.
    """

    def __init__(self) -> None:
        self._free = asyncio.Semaphore(TABLES_AT_ONCE)
        self._slow = 0
        self.wait_s = 0.0
        """How long the last table has waited for its turn."""

    @contextlib.asynccontextmanager
    async def take(self) -> AsyncIterator[None]:
        """Wait for a turn, and hold it while the block runs one step of a table."""
        is_slow = False

        def make_room() -> None:
            nonlocal is_slow
            if self._slow < SLOW_TABLES_MAX:
                is_slow = True
                self._slow += 1
                self._free.release()

        loop = asyncio.get_running_loop()
        asked_at = loop.time()
        await self._free.acquire()
        self.wait_s = loop.time() - asked_at
        timer = loop.call_later(SLOW_S, make_room)
        try:
            yield
        finally:
            timer.cancel()
            if is_slow:
                self._slow -= 1
            else:
                self._free.release()


def lock_reason(topology: Topology, table: int) -> str:
    """Return why a live table is locked; empty if it is not."""
    found = topology.live_table(table)
    return found.key_refusal.message if found and found.key_refusal else ""


async def table_cipher(
    control: Control, ring: KeyRing | None, random: RandomSource, table: int, keys: TableKeys
) -> TableCipher:
    """Return the cipher for a table's wrapped `keys`. Raises ArchiveKeyError.

    A live table's current keys come from the ring, which has them even while the key service is unreachable.
    """
    if ring is None:
        return await without_keys(keys)
    if refusal := lock_reason(control.topology, table):
        raise ArchiveKeyError(refusal)
    live = control.topology.live_table(table)
    if live is None or live.encryption != keys:
        return await unwrapped(ring.service, random, keys)
    with as_archive_errors():
        return await ring.load(keys)


class ArchiverContext:
    """The shared state of all table archivers in one term of leadership.

    `control` reads and changes the catalog, and `calls` reaches the storage nodes. `needs()` returns what each table
    needs from the archive, by table id. `unlock(table_id, keys)` returns a table's cipher.
    """

    def __init__(
        self,
        control: Control,
        calls: Executor,
        clock: Clock,
        settings: AutoAdminSettings,
        needs: Callable[[], dict[int, Needs]],
        unlock: Callable[[int, TableKeys], Awaitable[TableCipher]] = lambda _, keys: without_keys(keys),
    ) -> None:
        self.unlock = unlock
        self.control = control
        self.calls = calls
        self.clock = clock
        self.settings = settings
        self.needs = needs
        self.turns = Turns()
        self.copy_turns = NodeTurns(clock, PARTS_AT_ONCE)
        self.small_copy_turns = NodeTurns(clock, TABLES_AT_ONCE)
        """For the tables that fit into one run, which thus never wait for a large one."""
        self.ages = Ages(clock)
        self.full_at = float("-inf")  # the boot time at which the archive last refused an object for lack of space
        self.is_short_of_space = False
        self._yields = False  # whether the bytes being paced came from a busy node
        self._upload_at = float("-inf")  # the boot time of the last booked upload
        self._pace = Pace(settings.archive_bytes_per_second, clock, lambda: self._yields)
        self._busy_paces: defaultdict[int, Pace] = defaultdict(
            lambda: Pace(settings.archive_bytes_per_second, clock, lambda: True)
        )
        self.share = TimeShare(clock, calls.nodes_have_clients, JOBS_SHARE)

    async def pace(self, size: int, *, busy: bool = False) -> None:
        """Wait after so many bytes of bulk work; longer if they came from a node that is `busy` with clients."""
        self._yields = busy
        await self._pace.take(size)

    async def pace_backup(self, size: int, *, busy: bool = False, node: int = 0, early_s: float = 0.0) -> None:
        """Wait as `pace` does if the operator has set the rate limit. Otherwise only a `busy` node has one, its own.

        By default, snapshots and backups thus run at full speed while they disturb no client. `early_s` shortens the
        wait for a busy node, as in `Pace.take`.
        """
        with Activity.waiting():
            if self.settings.archive_limits_idle:
                await self.pace(size, busy=busy)
            elif busy:
                await self._busy_paces[node].take(size, early_s=early_s)

    def book_upload(self, lag_s: float) -> float:
        """Reserve a time for one small upload, and return the seconds until then. A second's worth may go at once.

        The table's lag counts as waiting, since a table that was idle has already waited to be polled.
        """
        now = self.clock.boottime()
        # Uploads get evenly spaced slots. The unused slots of the last second may still be taken.
        next_free_at = max(self._upload_at, now - 1) + 1 / UPLOADS_PER_SECOND
        self._upload_at = min(next_free_at, now + UPLOAD_WAIT_MAX_S)
        return max(0.0, min(self._upload_at - now, UPLOAD_WAIT_MAX_S - lag_s))

    def look_at_space(self) -> None:
        """Update `is_short_of_space`.

        An archive in a local folder may share a storage node's disk, so it also counts as short when any node is.
        """
        is_full = self.clock.boottime() - self.full_at < SHORT_OF_SPACE_S
        is_folder = self.settings.archive.startswith("file:")
        self.is_short_of_space = is_full or (is_folder and bool(self.control.view.short_of_space()))

    @property
    def grace_s(self) -> float:
        """The grace period: how long objects stay once they are no longer needed."""
        period = self.settings.archive_grace_period
        return min(period, SHORT_GRACE_S) if self.is_short_of_space else period

    def now_ms(self) -> int:
        """Return the Unix time in milliseconds."""
        return int(self.clock.wall() * 1000)
