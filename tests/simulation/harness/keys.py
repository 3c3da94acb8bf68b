"""A simulated key service, and what the log says about a partition's keys."""

import asyncio
import threading
from collections.abc import Mapping
from functools import partial
from hashlib import sha256
from random import Random
from typing import Final

from tests.support.simulated.machine import SeededRandom
from trizone.cluster.archive.keys import Unlock, unwrapped, without_keys
from trizone.cluster.encryption.envelope import TableCipher
from trizone.cluster.encryption.key_ring import KeyRing
from trizone.cluster.encryption.key_service import KeyRefusedError, KeyUnreachableError
from trizone.cluster.runtime.clock import Clock
from trizone.dynamo.table import TableKeys

CHECK_SECONDS: Final = 0.5
DEFAULT_KEY, *OTHER_KEYS = (f"arn:aws:kms:us-east-1:000000000000:key/{name}" for name in ("default", "first", "second"))
REFUSED: Final = "KMS key disabled error"


class SimulatedKeys:
    """Members that start while it is `configured` use it. `cut_off`: the names of those that cannot reach it."""

    def __init__(self, random: Random) -> None:
        self.configured = False
        self.disabled: set[str] = set()
        self.denied: set[str] = set()
        self.cut_off: set[str] = set()
        self.random = random

    def ring(self, member: str, clock: Clock) -> KeyRing | None:
        """The ring for one life of a member."""
        if not self.configured:
            return None
        return KeyRing(_Connection(self, member), clock, _RandomByThread(self.random.getrandbits(62)), CHECK_SECONDS)

    def unlock(self, member: str) -> Unlock:
        """A router's access to the keys in the archive."""
        return partial(unwrapped, _Connection(self, member), SeededRandom(0)) if self.configured else without_keys

    def mend(self) -> None:
        """Every key works for everybody."""
        self.disabled.clear()
        self.cut_off.clear()


class _RandomByThread(SeededRandom, threading.local):
    """Each thread draws on its own. A store's copy encrypts rows in a real one, at moments that no seed decides."""


class _Connection:
    def __init__(self, keys: SimulatedKeys, member: str) -> None:
        self._keys, self._member = keys, member

    async def describe(self, key: str) -> str:
        await asyncio.sleep(self._keys.random.uniform(0.001, 0.03))
        if self._member in self._keys.cut_off:
            raise KeyUnreachableError("The key service does not answer.")
        if (master := key or DEFAULT_KEY) in self._keys.disabled:
            raise KeyRefusedError("DisabledException", f"{master} is disabled.")
        if master in self._keys.denied:
            raise KeyRefusedError("AccessDeniedException", "It is not yours.")
        return master

    async def wrap(self, master: str, plain: bytes, _context: Mapping[str, str]) -> bytes:
        return _masked(await self.describe(master), plain)

    unwrap = wrap

    async def aclose(self) -> None:
        pass


def _masked(master: str, key: bytes) -> bytes:
    return bytes(one ^ other for one, other in zip(key, sha256(master.encode()).digest(), strict=True))


def cipher_of(keys: TableKeys) -> TableCipher:
    """For checkers, whatever the service's state."""
    return TableCipher({key.number: _masked(keys.master, key.wrapped) for key in keys.data_keys}, SeededRandom(0))
