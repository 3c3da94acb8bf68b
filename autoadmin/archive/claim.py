"""One leader's right to write the folder of the cluster's history.

Object names begin with the catalog version of the claim, so a later leader's sort last. A manifest counts only if the
writer's lease outlasts the upload: the next leader then finds it. No object store has to offer compare-and-set.

Each claim and each renewal goes into the catalog first and into `claims/` second. So the archive can have one that the
catalog lacks only if the cluster was rolled back, or a copy of it has written there. The cluster then forks.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Awaitable, Callable
from typing import Final, NoReturn

from msgspec.structs import replace

from trizone.autoadmin.archive.needs import needs_of
from trizone.autoadmin.archive.pins import Pins
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.autoadmin.consensus.member import NotLeader
from trizone.autoadmin.executor import Control
from trizone.cluster.archive import names
from trizone.cluster.archive.encoding import encode_document
from trizone.cluster.archive.folder import FORK, names_in
from trizone.cluster.archive.records import OWN, ROOTS, ArchiveRoot
from trizone.cluster.features import Feature
from trizone.cluster.objects.store import NoSuchKeyError, ObjectStore, StoreUnavailableError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.random_source import RandomSource

CLAIMS_KEPT = 64
CHECKED_S: Final = 1.0
"""How long a look at the marker or the claims counts as recent."""


class DivergedError(Exception):
    """The folder holds what another copy of the cluster wrote. The text says how that showed."""


class _Shared:
    """Work that many callers need to have begun after their call. Those who wait share one run."""

    def __init__(self, work: Callable[[], Awaitable[None]], clock: Clock) -> None:
        self._work = work
        self._clock = clock
        self._lock = asyncio.Lock()
        self._begun = self._done = 0
        self._done_at = float("-inf")

    async def now(self) -> None:
        begun = self._begun
        async with self._lock:
            if self._done <= begun:
                self._begun, at = self._begun + 1, self._clock.boottime()
                await self._work()
                self._done, self._done_at = self._begun, at

    async def recently(self, seconds: float) -> None:
        if self._clock.boottime() - self._done_at > seconds:
            await self.now()


class FolderClaim:
    """Names and writes objects. Its coroutines raise ObjectStoreError, DivergedError and the errors of `Control`."""

    def __init__(self, store: ObjectStore, control: Control, clock: Clock, root: ArchiveRoot) -> None:
        self.store = store
        self.root = root.name
        self.fork = root.fork
        self.divergence = ""
        """Once this is set, the claim writes nothing more."""
        self.has_histories = control.topology.enabled(Feature.ARCHIVE_HISTORIES)
        """Below that level, an older version may lead next, and would drop the claims from the catalog."""
        self.pins = Pins(store, clock, root)
        self._control = control
        self._prefix = names.root_prefix(root.name)
        self._name = ""
        self._step = 0
        self._numbers = itertools.count()
        self._recorded: list[str] = []
        self._renewed_at = (0, 0)
        self._marker = _Shared(self._find_marker, clock)
        self._claims = _Shared(self._compare_claims, clock)
        self._pin_look = _Shared(self.pins.look, clock)
        self._renewal = _Shared(self._renew, clock)

    @property
    def _record(self) -> ArchiveRoot:
        return ROOTS.get(self._control.topology.records, OWN) or ArchiveRoot(self.root)

    async def take(self, location: str, random: RandomSource) -> None:
        """Claim the folder, and create it on first use.

        A changed location may be a mistake, and starting over there would end every recovery window. So it gets a
        marker only if no table needs the archive.
        """

        def claimed(catalog: Catalog) -> CatalogChange | None:
            root = self._record
            if root.name != self.root:
                raise NotLeader
            self._name = names.claim_name((catalog.topology.epoch, catalog.topology.version + 1), random.bytes(4))
            steps = dict(sorted({**root.steps, self._name: 0}.items())[-CLAIMS_KEPT:]) if self.has_histories else {}
            new = replace(root, location=location, claims=root.claims + 1, steps=steps)
            return with_records(catalog, ROOTS, {OWN: new})

        root = self._record
        if not root.claims or (root.location != location and not needs_of(self._control.topology)):
            if root.fork is not None:
                await self.store.put(self._prefix + FORK, encode_document(root.fork))
            await self.store.put(f"{self._prefix}marker", b"")
        await self.check(fresh=True)
        self._renewed_at = (await self._control.change(claimed)).at
        await self._record_step(0)

    def next_name(self) -> str:
        """A name above all earlier ones."""
        return names.object_name(self._name, next(self._numbers), self._step)

    def wrote(self, name: str) -> bool:
        """Whether the object is of this claim."""
        return names.claim_of(name) == self._name

    def knows(self, name: str) -> bool:
        """Whether the object can be of this history: of a claim in the catalog, or older than all of those."""
        root = self._record
        return root.lists(name) or self.wrote(name) or names.claim_of(name) < min(root.steps, default=self._name)

    def inherits(self, name: str) -> bool:
        """Whether an object in a parent's folder was written before the histories parted."""
        return self._record.lists(name) if names.step_of(name) is not None else self.knows(name)

    def diverge(self, reason: str) -> NoReturn:
        """Give up the folder."""
        self.divergence = self.divergence or reason
        raise DivergedError(self.divergence)

    async def put(self, key: str, data: bytes) -> None:
        """Write an object and read it back."""
        await self.check()
        await self.store.put(key, data)
        if await self.store.get(key) != data:
            await self.store.delete(key)
            raise StoreUnavailableError(f"The archive returned other bytes than were written to {key}")

    async def check(self, *, fresh: bool = False, within_s: float = CHECKED_S) -> None:
        """Check that this is the cluster's folder, that no copy of the cluster has claimed it, and the lease."""
        for look in (self._marker, self._claims):
            await (look.now() if fresh else look.recently(within_s))
        if self.divergence:
            raise DivergedError(self.divergence)
        if not self._control.newest:
            raise NotLeader

    async def check_upload(self) -> None:
        """As `check`, after an upload that must not have gone to an empty mount point."""
        await self._marker.now()
        await self.check()

    async def look_at_pins(self, within_s: float = CHECKED_S) -> None:
        """Update `pins.holders`, unless they are that recent."""
        await self._pin_look.recently(within_s)

    async def renew(self) -> None:
        """Make what is written next foreign to every copy of the cluster that lacks the present catalog."""
        await self._renewal.now()

    async def _renew(self) -> None:
        def renewed(catalog: Catalog) -> CatalogChange | None:
            root = self._record
            if root.name != self.root or max(root.steps, default="") != self._name:
                raise NotLeader
            steps = {**root.steps, self._name: root.steps[self._name] + 1}
            return with_records(catalog, ROOTS, {OWN: replace(root, steps=steps)})

        if self.has_histories and self._control.topology.at != self._renewed_at:
            await self.check(fresh=True)
            at = (await self._control.change(renewed)).at
            await self._record_step(self._record.steps[self._name])
            self._renewed_at = at

    async def _record_step(self, step: int) -> None:
        """Of two copies that claim at once, at least one then sees the other."""
        if self.has_histories:
            own = names.object_name(self._name, next(self._numbers), step)
            await self.store.put(f"{self._prefix}claims/{own}", b"")
            await self.check(fresh=True)
            self._step = step
            for name in [name for name in self._recorded if name < own]:
                await self.store.delete(f"{self._prefix}claims/{name}")

    async def _compare_claims(self) -> None:
        recorded = await names_in(self.store, f"{self._prefix}claims/", names.OBJECT)
        root = self._record
        forgotten = min(root.steps) if len(root.steps) >= CLAIMS_KEPT else ""
        if not all(root.lists(name) or names.claim_of(name) < forgotten for name in recorded):
            self.diverge("the archive has a claim that the catalog lacks")
        self._recorded = recorded

    async def _find_marker(self) -> None:
        marker = f"{self._prefix}marker"
        try:
            await self.store.get(marker)
        except NoSuchKeyError:
            if not await names_in(self.store, f"{self._prefix}claims/", names.OBJECT):
                raise StoreUnavailableError(
                    f"The archive lacks {marker}: check the setting archive and its mount, and copy the "
                    "contents if you moved it. To start again without them, create that file"
                ) from None
            await self.store.put(marker, b"")
