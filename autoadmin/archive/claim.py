"""One leader's right to write the cluster's folder.

Object names begin with the catalog version of the claim, so a later leader's sort last. A manifest counts only if the
writer's lease outlasts the upload: the next leader then finds it. No object store has to offer compare-and-set.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable

from msgspec.structs import replace

from trizone.autoadmin.archive.needs import needs_of
from trizone.autoadmin.executor import Control
from trizone.autoadmin.member import NotLeader
from trizone.autoadmin.record_changes import with_records
from trizone.cluster.archive.folder import root_prefix
from trizone.cluster.archive.records import OWN, ROOTS, ArchiveRoot
from trizone.cluster.objects.store import NoSuchKeyError, ObjectStore, StoreUnavailableError
from trizone.cluster.random_source import RandomSource


class FolderClaim:
    """Names and writes objects. `at` is the catalog's epoch and version."""

    def __init__(self, store: ObjectStore, root: str, at: tuple[int, int], has_lease: Callable[[], bool]) -> None:
        self.store = store
        self.root = root
        self._prefix = f"{at[0]:06x}-{at[1]:012x}-"
        self._numbers = itertools.count()
        self._has_lease = has_lease

    def next_name(self) -> str:
        """A name above all earlier ones."""
        return f"{self._prefix}{next(self._numbers):012x}"

    async def put(self, key: str, data: bytes) -> None:
        """Write an object and read it back. Raises ObjectStoreError."""
        await self.store.put(key, data)
        if await self.store.get(key) != data:
            await self.store.delete(key)
            raise StoreUnavailableError(f"The archive returned other bytes than were written to {key}")

    async def check(self) -> None:
        """Raise NotLeader without a lease, and ObjectStoreError in another folder, such as an empty mount point."""
        try:
            await self.store.get(_marker(self.root))
        except NoSuchKeyError:
            raise StoreUnavailableError(
                f"The archive lacks {_marker(self.root)}: check the setting archive and its mount, and copy the "
                "contents if you moved it. To start again without them, create that file"
            ) from None
        if not self._has_lease():
            raise NotLeader


async def take_claim(control: Control, store: ObjectStore, location: str, random: RandomSource) -> FolderClaim:
    """Claim the folder, and create it on first use. Raises ObjectStoreError and the errors of `Control.change`.

    A changed location may be a mistake, and starting over there would end every recovery window. So it gets a marker
    only if no table needs the archive.
    """
    topology = control.topology
    root = ROOTS.get(topology.records, OWN) or ArchiveRoot(f"{topology.cluster_id}-{random.bytes(4).hex()}")
    if not root.claims or (root.location != location and not needs_of(topology)):
        await store.put(_marker(root.name), b"")
    claimed = replace(root, location=location, claims=root.claims + 1)
    topology = await control.change(lambda catalog: with_records(catalog, ROOTS, {OWN: claimed}))
    return FolderClaim(store, root.name, topology.at, lambda: control.newest)


def _marker(root: str) -> str:
    return f"{root_prefix(root)}marker"
