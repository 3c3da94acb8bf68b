"""Writes and reads pins, which keep objects in one folder of the archive from expiring while another needs them.

A cluster writes one folder, its *history*. After a rollback or a copy, it continues in a new one, a *fork*, whose
*parents* are the former folders. The fork pins its parents until it has copied what it inherits from them.

A pin is the empty object `pins/FORK/PARENT/UNTIL`, where UNTIL is its expiry in Unix milliseconds. Being empty, it may
be written to a nearly full disk, and one listing reads all pins. archiver.py calls `hold` or `release` in every step.
"""

import contextlib
import math
import re
from typing import Final

from trizone.autoadmin.archive.ages import latest_possible_ms
from trizone.cluster.archive.folder import names_in
from trizone.cluster.archive.records import ArchiveRoot
from trizone.cluster.objects.store import ObjectStore, ObjectStoreError, StoreUnavailableError
from trizone.cluster.runtime.clock import Clock

PINS: Final = "pins/"
LASTS_MIN_S: Final = 60.0
RENEWALS: Final = 24
"""How often a pin is renewed in the time that it lasts."""
_UNTIL: Final = re.compile(r"[0-9]{14}")
_PIN: Final = re.compile(rf"[^/]+/[^/]+/{_UNTIL.pattern}")


class Pins:
    """The pins that one history holds, and those that others hold on it. Every coroutine raises ObjectStoreError."""

    def __init__(self, store: ObjectStore, clock: Clock, root: ArchiveRoot) -> None:
        self._store = store
        self._clock = clock
        self._root = root
        self._until = ""
        self._may_exist = root.fork is not None  # whether the archive may have pins of this history
        self.holders: frozenset[str] = frozenset()
        """The forks that pinned this history at the last look."""

    async def look(self) -> None:
        """List the archive's pins, and update `holders`."""
        now_ms = self._clock.wall() * 1000
        pins = (name.split("/") for name in await names_in(self._store, PINS, _PIN))
        self.holders = frozenset(fork for fork, root, until in pins if root == self._root.name and int(until) > now_ms)

    async def hold(self, seconds: float) -> None:
        """Pin all parents for at least so long.

        The expiry is rounded up to a renewal period. So further calls in that period write nothing, and a retry after a
        failure writes the same keys.
        """
        seconds = max(seconds, LASTS_MIN_S)
        period = seconds / RENEWALS
        now_s = latest_possible_ms(self._clock) / 1000
        next_renewal_s = math.ceil(now_s / period) * period
        until_ms = int((next_renewal_s + seconds) * 1000)
        until = f"{until_ms:014d}"
        if until == self._until:
            return
        self._may_exist = True
        try:
            for parent in self._root.lineage[1:]:  # the first is this history itself
                await self._renew(f"{PINS}{self._root.name}/{parent}/", until)
        except ObjectStoreError as error:
            raise StoreUnavailableError(
                f"The cluster cannot renew its pin, so its former history may delete what it has not copied: {error}"
            ) from error
        self._until = until

    async def _renew(self, prefix: str, until: str) -> None:
        """Write a new pin on one parent, and delete all but the latest of the others."""
        await self._store.put(prefix + until, b"")
        with contextlib.suppress(ObjectStoreError):  # old pins do no harm, and `release` reports a refusal
            others = sorted({*await names_in(self._store, prefix, _UNTIL)} - {until})
            # The previous pin stays, because a concurrent listing could miss both the new pin and a deleted one.
            for other in others[:-1]:
                await self._store.delete(prefix + other)

    async def release(self) -> None:
        """Delete this history's pins, also those of earlier leaders."""
        self._until = ""
        if not self._may_exist:
            return
        for name in await names_in(self._store, PINS, _PIN):
            if name.startswith(f"{self._root.name}/"):
                await self._store.delete(PINS + name)
        self._may_exist = False
