"""Builds and reads the copies of the catalog in the archive, from which a whole cluster can be restored.

A *history* is one cluster's folder in the archive, and `root` is its name. There are two kinds of copies. The *latest
state* is kept current by auto-admin, and is stored twice. A *cluster backup* has a name, and refers to a backup of each
table, unless it is *partial*. A *system backup* is made automatically when a table is deleted, and is the only kind
that `expires`.
"""

from typing import Final

import msgspec

from trizone.cluster.archive.encoding import ArchiveDamagedError, decode_document
from trizone.cluster.archive.names import root_prefix
from trizone.cluster.archive.records import BACKUPS, OWN, ROOTS, ArchivedPeriod, Backup
from trizone.cluster.archive.stack_copy import StackCopy
from trizone.cluster.catalog.mappings import MAPPINGS
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.objects.store import NoSuchKeyError, ObjectStore
from trizone.dynamo.access.user import User
from trizone.dynamo.table import Table
from trizone.dynamo.triggers.mappings import EventSourceMapping

CATALOGS: Final = "catalogs/"
LATEST: Final = "latest-"
"""Auto-admin keeps a current copy under this prefix and its root's name. Cluster backups have other names."""
SPARE: Final = "catalog"
"""A second copy of the latest state, in the history's folder."""
RETIRED_CATALOGS: Final = "retired/catalogs/"
COPY_AGAIN_S: Final = 600.0
"""An earlier leader's late upload may replace the latest state, so even an unchanged one is written again."""


class Lack(msgspec.Struct, frozen=True):
    """A table that a partial backup could not save, with its id, its UUID and the time of its creation."""

    table: int
    table_id: str
    created: float
    reason: str
    has_recovery: bool = False


class CatalogCopy(msgspec.Struct, frozen=True):
    """What users have defined in a cluster. Their secret keys are encrypted."""

    root: str
    time: float
    tables: tuple[Table, ...]
    users: tuple[User, ...]
    backups: dict[str, Backup]
    table_backups: dict[str, str | Lack] = {}
    """In a cluster backup, the id of each table's backup by the table's name. A table with a `Lack` is not in `tables`.

    Releases up to 0.6.0 cannot decode a `Lack` here, so they never take a partial backup for a complete one.
    """
    region: str = ""
    mappings: tuple[EventSourceMapping, ...] = ()
    stacks: tuple[str, ...] = ()
    """The names of the stacks. A latest state has each in an object of its own."""
    stack_copies: dict[str, StackCopy] = {}
    """In a cluster backup, the stacks by name."""
    lacks_stacks: bool = False
    """The stacks could not be copied. A cluster backup then has none, and a latest state has earlier ones."""
    version: tuple[int, int] = (0, 0)
    """In a latest state, the catalog's epoch and version. Unlike `time`, they never fall."""

    @property
    def saved(self) -> dict[str, str]:
        """The ids of the tables' backups that this cluster backup holds, by table name."""
        return {name: each for name, each in self.table_backups.items() if isinstance(each, str)}

    @property
    def lacks(self) -> dict[str, Lack]:
        """The tables that this cluster backup could not save, by name."""
        return {name: each for name, each in self.table_backups.items() if isinstance(each, Lack)}

    def sources_in(self, roots: tuple[str, ...]) -> dict[str, ArchivedPeriod]:
        """Return the locations of the backups that are stored in these histories, by backup id.

        This leaves out the `foreign` ones, which a cluster restore has only listed and another cluster owns.
        """
        own = ((key, backup.source) for key, backup in self.backups.items() if not backup.foreign)
        return {key: source for key, source in own if source is not None and source.root in roots}


def copy_of(topology: Topology, time: float, region: str = "") -> CatalogCopy:
    """Copy the catalog without tables and backups that are still being created, but with all system backups.

    Tables without a name are left out too: internal ones, those of indexes, and deleted ones. A table is `loading`
    while a restore or import fills it.

    Stacks are not in the catalog, so the caller adds them.
    """
    root, tables = ROOTS.get(topology.records, OWN), (record.table for record in topology.tables.values())
    return CatalogCopy(
        "" if root is None else root.name,
        time,
        tuple(table for table in tables if table.name and table.status != "CREATING" and not table.loading),
        tuple(record.user for record in topology.users.values()),
        {key: backup for key, backup in BACKUPS.all(topology.records).items() if backup.available or backup.expires},
        region=region,
        mappings=tuple(mapping for _, mapping in sorted(MAPPINGS.all(topology.records).items())),
    )


def latest_keys(root: str) -> tuple[str, str]:
    """Return the object keys of both copies of a history's latest state."""
    return f"{CATALOGS}{LATEST}{root}", root_prefix(root) + SPARE


def cluster_backup_key(root: str, name: str) -> str:
    """Return the object key of a cluster backup. Release 0.2.0 wrote no `root` into the key."""
    return f"{CATALOGS}{root}/{name}"


async def read_catalog(store: ObjectStore, key: str) -> CatalogCopy:
    """Read the copy at `key`. Raises ArchiveDamagedError, also if it is missing, and other ObjectStoreErrors."""
    try:
        return decode_document(key, await store.get(key), CatalogCopy)
    except NoSuchKeyError:
        raise ArchiveDamagedError(key) from None


async def read_latest(store: ObjectStore, root: str) -> CatalogCopy:
    """The newer of a history's intact copies. Raises as `read_catalog` does."""
    return max(await latest_copies(store, root), key=lambda copy: (copy.version, copy.time))


async def latest_copies(store: ObjectStore, root: str) -> list[CatalogCopy]:
    """A history's intact copies. Raises as `read_catalog` does if there is none."""
    copies = []
    for key in latest_keys(root):
        try:
            copies.append(await read_catalog(store, key))
        except ArchiveDamagedError:
            continue
    if not (own := [copy for copy in copies if copy.root == root]):
        raise ArchiveDamagedError(latest_keys(root)[0])
    return own


async def latest_roots(store: ObjectStore) -> list[str]:
    """The histories that have a file of their latest state, and perhaps stray names. Raises ObjectStoreError."""
    names = [each.key.removeprefix(CATALOGS + LATEST) async for each in store.list(CATALOGS + LATEST)]
    return sorted(name for name in names if name and "/" not in name)


async def has_folder(store: ObjectStore, root: str) -> bool:
    """Return whether the history's folder exists, which the empty object `marker` in it shows."""
    return bool(root) and bool([each async for each in store.list(f"{root_prefix(root)}marker")])
