"""Says what a partial cluster backup lacks, and where each of those tables has its last good copy.

That copy is looked up when it is shown, because it may be newer than the partial backup, or be deleted since.
"""

from collections import defaultdict
from collections.abc import Mapping
from itertools import islice
from typing import Final, NamedTuple

from trizone.cluster.archive.catalog_copy import Lack, read_catalog
from trizone.cluster.archive.records import Backup
from trizone.cluster.objects.store import ObjectStore
from trizone.operator_tools.backup.copies import CatalogFile, latest_state, shown_time
from trizone.operator_tools.backup.sources import backup_choice

TABLES_NAMED: Final = 10
"""The most tables that one message or one entry of a list names."""


class LackingTable(NamedTuple):
    """A table that a cluster backup lacks. `last` is its newest intact backup, with the id `last_id`."""

    name: str
    lack: Lack
    last_id: str = ""
    last: Backup | None = None

    @property
    def explanation(self) -> str:
        """Sentences with the reason and the last good copy."""
        if self.last is None:
            where = "It has no other backup."
        else:
            where = f"Its last good copy is in the backup {self.last.name} of {shown_time(self.last.created)}."
        later = " Point-in-time recovery may have a later state." if self.lack.has_recovery else ""
        return f"{self.lack.reason.rstrip('.')}. {where}{later}"


class LastGoodBackups:
    """Finds tables' last good backups among those of one cluster. Its methods raise the store's errors."""

    def __init__(self, store: ObjectStore, backups: Mapping[str, Backup]) -> None:
        self._store = store
        self._by_table: defaultdict[str, list[tuple[str, Backup]]] = defaultdict(list)
        for key, backup in sorted(backups.items(), key=lambda pair: -pair[1].created):
            if backup.available:
                self._by_table[backup.table.table_id].append((key, backup))
        self._is_intact: dict[str, bool] = {}

    async def of(self, name: str, lack: Lack) -> LackingTable:
        """Return the table with its newest backup whose objects exist."""
        for key, backup in self._by_table[lack.table_id]:
            if key not in self._is_intact:
                self._is_intact[key] = (await backup_choice(self._store, backup)).source is not None
            if self._is_intact[key]:
                return LackingTable(name, lack, key, backup)
        return LackingTable(name, lack)


class LackFinder:
    """Explains the partial backups of an archive, and reads each cluster's latest state once for that."""

    def __init__(self, store: ObjectStore) -> None:
        self._store = store
        self._by_root: dict[str, LastGoodBackups] = {}

    async def tables(self, entry: CatalogFile, limit: int | None = None) -> list[LackingTable]:
        """Return the tables that a backup lacks, at most `limit`. Raises the store's errors."""
        if entry.copy is None or not (lacks := entry.copy.lacks):
            return []
        if (copies := self._by_root.get(entry.root)) is None:
            if (latest := (await latest_state(self._store, entry.root)).copy) is not None:
                copies = self._by_root[entry.root] = LastGoodBackups(self._store, latest.backups)
            else:
                copies = LastGoodBackups(self._store, (await read_catalog(self._store, entry.key)).backups)
        return [await copies.of(name, lack) for name, lack in islice(lacks.items(), limit)]


def some_of(names: list[str]) -> str:
    """Return the first names as a list in a sentence, and the number of the others."""
    more = f" and {len(names) - TABLES_NAMED:,} more" if len(names) > TABLES_NAMED else ""
    return ", ".join(names[:TABLES_NAMED]) + more
