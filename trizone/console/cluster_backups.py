"""Gives admins access to cluster backups. Only the archive has them, and only a local cluster's settings name it."""

from __future__ import annotations

import asyncio
import time
from math import inf
from typing import Final

from trizone.console.model.backup_view import BackupList, ClusterBackup
from trizone.console.session import ConsoleSession
from trizone.errors import AccessError, ClientError, CommandError
from trizone.operator_tools.backup.copies import cluster_backups, open_archive
from trizone.toolkit.client import connect
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.local.discovery import find_directory

ARCHIVE_S: Final = 10.0
"""How long the archive's answer counts while the tables' backups stay the same."""
LISTED_PER_S: Final = 200
LIST_S_MAX: Final = 30.0
"""A list counts for a second for each `LISTED_PER_S` backups in it, up to this time."""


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
    """The backups of one table, or of all."""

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
        archive = self._session.monitor.picture().status.archive  # only an admin gets past this
        with open_archive(_local_client(self._session).router_settings) as store:
            files = asyncio.run(cluster_backups(store))
        found = [
            ClusterBackup(each.name, each.copy.time, frozenset(each.copy.table_backups.values()), len(each.copy.stacks))
            for each in files
            if each.copy is not None and (archive is None or archive.history in ("", each.root))
        ]
        return sorted(found, key=lambda each: -each.time)
