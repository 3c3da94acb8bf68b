"""Copies of the catalog in the archive, from which `trizone cluster restore` rebuilds a cluster."""

from __future__ import annotations

from typing import Final

import msgspec

from trizone.cluster.archive.records import BACKUPS, OWN, ROOTS, Backup
from trizone.cluster.topology import Topology
from trizone.dynamo.table import Table
from trizone.dynamo.user import User

CATALOGS: Final = "catalogs/"
LATEST: Final = "latest-"
"""Auto-admin keeps a current copy under this prefix and its root's name. Cluster backups have other names."""


class CatalogCopy(msgspec.Struct, frozen=True):
    """What users have defined in a cluster. Their secret keys are sealed."""

    root: str
    time: float
    tables: tuple[Table, ...]
    users: tuple[User, ...]
    backups: dict[str, Backup]
    table_backups: dict[str, str] = {}
    """In a cluster backup, the id of each table's backup by the table's name."""


def copy_of(topology: Topology, time: float) -> CatalogCopy:
    """The catalog without tables and backups that are still being created."""
    root, tables = ROOTS.get(topology.records, OWN), (record.table for record in topology.tables.values())
    return CatalogCopy(
        "" if root is None else root.name,
        time,
        tuple(table for table in tables if table.name and table.status != "CREATING" and not table.loading),
        tuple(record.user for record in topology.users.values()),
        {key: backup for key, backup in BACKUPS.all(topology.records).items() if backup.available},
    )
