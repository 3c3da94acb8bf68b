"""Lists backups for the console's pages, and gives admins access to cluster backups.

A *cluster backup* groups one backup of each table with a copy of the catalog. The DynamoDB API lists only the tables'
backups. The groups must be read from the *archive*, the cluster's object store, whose location is in the cluster's
settings. The console finds those only if `trizone up` runs the cluster on this machine.
"""

import asyncio
import time
from math import inf
from typing import Final

from trizone.cluster.archive.catalog_copy import has_folder
from trizone.console.model.backup_view import BackupList, ClusterBackup
from trizone.console.session import ConsoleSession
from trizone.errors import AccessError, ClientError, CommandError
from trizone.operator_tools.backup.copies import cluster_backups, open_archive
from trizone.operator_tools.backup.own_archive import MissingFolderError
from trizone.toolkit.client import connect
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.local.discovery import find_directory

ARCHIVE_S: Final = 10.0
"""How long the cluster backups are cached, unless the list of the tables' backups changes."""
LISTED_PER_S: Final = 200
LIST_S_MAX: Final = 30.0
"""The list of the tables' backups is cached for a second per `LISTED_PER_S` entries, but at most this long."""


def operator_client(session: ConsoleSession) -> ClusterClient:
    """Return a client with the cluster's own settings, once a router has confirmed that the user is an admin.

    Blocks. Raises AccessError for other users, and CommandError unless `trizone up` runs the cluster on this machine.
    """
    session.monitor.check_admin()
    return _local_client(session)


def _local_client(session: ConsoleSession) -> ClusterClient:
    if (directory := find_directory(session.endpoint.host, session.endpoint.port)) is None:
        raise CommandError("Cluster backups need the cluster's settings: use trizone cluster backup --config FILE.")
    return connect(directory)


class BackupReader:
    """Reads and caches the backups of `table`, or of all tables if that is empty."""

    def __init__(self, session: ConsoleSession, table: str) -> None:
        self._session, self._table = session, table
        self._last, self._read_at, self._listed_until = BackupList([]), 0.0, 0.0
        self._outdated = True

    def invalidate(self) -> None:
        """Read the list and the archive next time."""
        self._outdated = True

    def read(self) -> BackupList:
        """Return a recent list of the backups, grouped by cluster backup. Blocks, and raises ApiError."""
        if self._outdated:
            self._outdated, self._read_at, self._listed_until = False, -inf, -inf
        if time.monotonic() < self._listed_until:
            return self._last
        listed = self._session.backups(self._table)
        self._listed_until = time.monotonic() + min(LIST_S_MAX, len(listed) / LISTED_PER_S)
        if listed != self._last.listed or time.monotonic() - self._read_at > ARCHIVE_S:
            try:
                self._last = BackupList(listed, self._groups())
            except AccessError:
                self._last = BackupList(listed, problem="Only admins see and create cluster backups.")
            except (ClientError, CommandError) as error:
                self._last = BackupList(listed, problem=str(error))
            self._read_at = time.monotonic()
        return self._last

    def _groups(self) -> list[ClusterBackup]:
        """Read this cluster's cluster backups from the archive, newest first."""
        archive = self._session.monitor.picture().status.archive  # only an admin gets past this
        with open_archive(_local_client(self._session).router_settings) as store:
            files = asyncio.run(cluster_backups(store))
            # Without a problem, a missing folder is one that auto-admin is about to create.
            if archive and archive.history and archive.problems and not asyncio.run(has_folder(store, archive.history)):
                raise MissingFolderError(archive.history)
        # Clusters may share an archive. `each.root` is the folder that holds a backup, and `archive.history` is this
        # cluster's folder. If that is unknown, the backups of all folders are shown.
        found = [
            ClusterBackup(each.name, copy.time, frozenset(copy.saved.values()), len(copy.stacks), len(copy.lacks))
            for each in files
            if (copy := each.copy) is not None and (archive is None or archive.history in ("", each.root))
        ]
        return sorted(found, key=lambda each: -each.time)
