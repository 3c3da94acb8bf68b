"""Tells an archive that is away from one that has lost objects.

An empty mount point or a moved folder answers every call, and seems to hold no backups. Only the cluster's own folder
shows that the archive is the real one, as it does for auto-admin (autoadmin/archive/claim.py).
"""

import asyncio
from collections.abc import AsyncIterator
from typing import Final

from trizone.cluster.archive.folder import names_in
from trizone.cluster.archive.names import OBJECT, root_prefix
from trizone.cluster.archive.records import OWN, ROOTS
from trizone.cluster.clients.archive import ArchiveClient
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.objects.store import NoSuchKeyError, ObjectInfo, ObjectStore, StoreUnavailableError

NEW_FOLDER_WAIT_S: Final = 5.0
"""How long a leader that has just started may take to create the folder, after the setting `archive` was changed."""
POLL_S: Final = 0.2


class MissingFolderError(StoreUnavailableError):
    """The archive lacks the folder `root`, which this cluster has written."""

    def __init__(self, root: str) -> None:
        super().__init__(
            f"it lacks {root_prefix(root)}marker, so this cluster's backups cannot be read. Check the setting archive "
            "and its mount, and see `trizone manual backups`"
        )


class OwnArchive:
    """An `ObjectStore` that changes nothing, and reports nothing as missing, while the cluster's folder is missing.

    Its methods raise MissingFolderError instead, and also ApiError. A cluster that has no folder yet passes.
    """

    def __init__(self, admin: AdminConnection, store: ObjectStore) -> None:
        self._admin = admin
        self._store = store
        self._root = ""  # as last seen in the catalog

    async def put(self, key: str, data: bytes) -> str:
        """Create or replace an object, and return its ETag."""
        await self._check()
        return await self._store.put(key, data)

    async def get(self, key: str, start: int = 0, end: int | None = None) -> bytes:
        """Return the object's bytes from `start` to `end`."""
        try:
            return await self._store.get(key, start, end)
        except NoSuchKeyError:
            await self._check()
            raise

    async def list(self, prefix: str = "") -> AsyncIterator[ObjectInfo]:
        """Yield the objects whose keys begin with `prefix`."""
        async for each in self._store.list(prefix):
            yield each
        await self._check()

    async def delete(self, key: str) -> None:
        """Delete an object if it exists."""
        await self._check()
        await self._store.delete(key)

    async def await_folder(self) -> None:
        """Raise unless the folder is there, or a new leader of auto-admin creates it within seconds."""
        client = ArchiveClient(self._admin.client, self._admin.cluster_id)
        clock = asyncio.get_running_loop().time
        give_up_at = clock() + NEW_FOLDER_WAIT_S
        while await self._is_missing() and clock() < give_up_at:
            if (await client.activity(())).has_claim:
                break
            await asyncio.sleep(POLL_S)
        await self._check()

    async def _check(self) -> None:
        if await self._is_missing():
            raise MissingFolderError(self._root)

    async def _is_missing(self) -> bool:
        if (known := self._root) and await self._has_folder(known):
            return False
        root = ROOTS.get((await self._admin.topology()).records, OWN)
        if root is None or not root.claims:  # auto-admin creates the folder before its first claim
            return False
        self._root = root.name
        return root.name == known or not await self._has_folder(root.name)

    async def _has_folder(self, root: str) -> bool:
        """Return whether the folder has its marker, or claims, with which auto-admin writes the marker again."""
        prefix = root_prefix(root)
        try:
            await self._store.get(f"{prefix}marker")
        except NoSuchKeyError:
            return bool(await names_in(self._store, f"{prefix}claims/", OBJECT))
        return True
