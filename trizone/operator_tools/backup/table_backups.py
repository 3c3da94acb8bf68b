"""Starts, awaits and deletes the backups of tables from which a cluster backup is made.

A backup is a record of the catalog. Auto-admin gives a new one its moment, copies the table, and marks the record as
`available`. It deletes the record of a backup that cannot be finished, and so may a user.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable
from typing import Final

from trizone.cluster.archive.records import BACKUPS, Backup, backup_id, recorded_table
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.objects.store import ObjectStore
from trizone.cluster.runtime.tasks import start, stop, unwrap
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table
from trizone.operator_tools.backup.patience import Patience
from trizone.operator_tools.backup.verify import ArchiveCheck
from trizone.toolkit.terminal.progress import NO_STATUS, ProgressCallback, ProgressEvent, status_of_parts

CALLS_AT_ONCE: Final = 8
"""Auto-admin changes the catalog in turns, so more calls would only delay the changes of others."""
DELETED: Final = "Its new backup was deleted with DeleteBackup or by another command"
DELETED_UNFINISHED: Final = (
    "Its new backup was deleted before it was finished: with DeleteBackup, or by auto-admin, whose log then reports "
    "lost changes or damage"
)


class TableBackups:
    """The backups of one cluster backup's tables. All methods raise ApiError if auto-admin stays away.

    `keys` has the ids of the backups that may exist, and `failures` the reason for each other table, by table id.
    """

    def __init__(self, admin: AdminConnection, name: str) -> None:
        self._admin = admin
        self._name = name
        self.keys: dict[int, str] = {}
        self.failures: dict[int, str] = {}
        self._finished: set[str] = set()  # the backups that were seen available, which auto-admin never deletes

    async def begin(self, tables: Iterable[Table], now: float) -> None:
        """Start the backups of all tables, and wait for none. `now` is the cluster's time."""
        clock = asyncio.get_running_loop().time
        offset_s = now - clock()
        await for_each(tables, lambda table: self._begin(table, round(clock() + offset_s, 3)))

    async def _begin(self, table: Table, now: float) -> None:
        if table.key_refusal:  # the key service refuses the table's encryption key
            self.failures[table.id] = table.key_refusal.message
            return
        new = Backup(self._name, recorded_table(table), now)
        key = self.keys[table.id] = backup_id(table.name, now, self._admin.random.bytes(4))
        patience = Patience(self._admin)
        while True:
            try:
                await self._admin.records.change(BACKUPS, key, lambda stored: stored or new)
            except ApiError as error:
                if error.status < 500:  # such as the quota's refusal
                    del self.keys[table.id]
                    self.failures[table.id] = error.message
                    return
                patience.bear(error)
                await patience.pause()
            else:
                return

    async def finish(self, store: ObjectStore, on_progress: ProgressCallback) -> Topology:
        """Wait for the backups, and delete those that are stuck or damaged. Raises the store's errors too.

        In the catalog that it returns, every backup in `keys` is available.
        """
        try:
            topology, problems = await self._wait(on_progress)
            await self._check(topology, problems, ArchiveCheck(store, read_data=False), on_progress)
        finally:
            on_progress(NO_STATUS)
        topology = await self._admin.topology()
        for table in [table for table, key in self.keys.items() if BACKUPS.get(topology.records, key) is None]:
            self.failures[table] = DELETED if self.keys.pop(table) in self._finished else DELETED_UNFINISHED
        return topology

    async def _check(
        self, topology: Topology, problems: dict[int, str], check: ArchiveCheck, on_progress: ProgressCallback
    ) -> None:
        """Give up the backups that are unfinished or damaged."""

        async def judge(table: int) -> None:
            on_progress(ProgressEvent("status", "Checking the tables' backups"))
            if (backup := BACKUPS.get(topology.records, self.keys[table])) is None:
                return
            if not backup.available:
                await self._give_up(table, problems.get(table) or "Its backup made no progress")
            elif not await check.is_restorable(backup.source):
                await self._give_up(table, "Its new backup was damaged; see trizone archive verify")

        await for_each(list(self.keys), judge)

    async def _wait(self, on_progress: ProgressCallback) -> tuple[Topology, dict[int, str]]:
        """Return the catalog and the tables' problems once all backups have ended, or the rest are stuck."""
        patience = Patience(self._admin)
        while True:
            try:
                topology = await self._admin.topology()
                backups = {key: each for key in self.keys.values() if (each := BACKUPS.get(topology.records, key))}
                self._finished.update(key for key, each in backups.items() if each.available)
                finished = sum(each.available for each in backups.values())
                if finished == len(backups) or await patience.is_over(backups.values()):
                    return topology, patience.problems
                parts = [(each.size, each.available or patience.fractions.get(key, 0)) for key, each in backups.items()]
                note = _first_problem(backups.values(), patience.problems)
                on_progress(status_of_parts(f"{finished:,} of {len(backups):,} tables are backed up{note}", parts))
            except ApiError as error:
                patience.bear(error)
            await patience.pause()

    async def _give_up(self, table: int, reason: str) -> None:
        """Delete the table's backup, because an unfinished one would keep the table from being deleted."""
        await self._admin.records.change(BACKUPS, self.keys[table], lambda _: None)
        del self.keys[table]
        self.failures[table] = reason


def _first_problem(backups: Iterable[Backup], problems: dict[int, str]) -> str:
    """Return what holds up the first table that has a problem, as an addition to the status, or ""."""
    tables = (each.table for each in backups if each.table.id in problems)
    return next((f" ({table.name}: {problems[table.id].partition(': ')[0]})" for table in tables), "")


async def delete_records(admin: AdminConnection, keys: Collection[str]) -> None:
    """Delete these backups of tables from the catalog. Auto-admin then frees their objects."""
    await for_each(keys, lambda key: admin.records.change(BACKUPS, key, lambda _: None))


async def for_each[T](items: Iterable[T], work: Callable[[T], Awaitable[object]]) -> None:
    """Do the work for each item, `CALLS_AT_ONCE` at a time. An error ends the others' work, and is raised."""
    waiting = iter(items)

    async def take_turns() -> None:
        for item in waiting:
            await work(item)

    workers = [start(take_turns) for _ in range(CALLS_AT_ONCE)]
    try:
        for ended in asyncio.as_completed(workers):
            unwrap(await ended)
    finally:
        await stop(*workers)
