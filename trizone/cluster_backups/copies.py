"""The commands' access to the archive and its copies of catalogs. Everything here raises CommandError."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator

from trizone.admin_calls import AdminConnection
from trizone.cluster.archive.catalog_copy import CATALOGS, CatalogCopy
from trizone.cluster.archive.client import ArchiveClient
from trizone.cluster.archive.encoding import decode_document
from trizone.cluster.features import Feature
from trizone.cluster.objects.storage import ConfiguredStorage
from trizone.cluster.objects.store import NoSuchKeyError, ObjectStore, ObjectStoreError
from trizone.cluster.random_source import SystemRandom
from trizone.cluster.settings import Settings
from trizone.errors import CommandError

POLL_S = 0.2


@contextlib.contextmanager
def open_archive(settings: Settings) -> Iterator[ObjectStore]:
    """The archive. Its errors in the block become CommandErrors."""
    try:
        store = ConfiguredStorage(settings).archive
        if store is None:
            raise CommandError("These settings name no archive; see docs/backups.md.")
        yield store
    except ObjectStoreError as error:
        raise CommandError(f"The archive {settings.archive} cannot be used: {error}.", code=1) from None


async def checked_client(admin: AdminConnection, store: ObjectStore) -> ArchiveClient:
    """A client of the archiver, once it is known to use the same archive as this command."""
    if not (await admin.topology()).enabled(Feature.ARCHIVE):
        raise CommandError("Backups need the new version on every process: finish the upgrade first.", code=1)
    client = ArchiveClient(admin.client, admin.cluster_id)
    if problem := await client.probe(store, "the command line", SystemRandom()):
        raise CommandError(f"{problem}.", code=1)
    return client


async def copy_names(store: ObjectStore) -> list[str]:
    """The names of the cluster backups and of each cluster's latest state."""
    names = [each.key.removeprefix(CATALOGS) async for each in store.list(CATALOGS)]
    return sorted(name for name in names if not name.startswith("."))


async def read_copy(store: ObjectStore, name: str) -> CatalogCopy:
    """The copy of this name."""
    try:
        return decode_document(CATALOGS + name, await store.get(CATALOGS + name), CatalogCopy)
    except NoSuchKeyError:
        raise CommandError(f"The archive has no backup {name}; see trizone cluster backup --list.", code=1) from None


def shown_time(seconds: float) -> str:
    """A time for people."""
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(seconds))
