"""Deletes expired items at a steady rate, in the partitions that this node leads.

Each item is rechecked when its delete is evaluated, since an update may have changed its expiry time. The delete is an
ordinary log entry, flagged as written by the service.
"""

from __future__ import annotations

import asyncio
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.dynamo.codec import header_of, stamp_milliseconds
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.expiry import row_keys
from trizone.storagenode.storage.errors import DAMAGE
from trizone.storagenode.storage.integrity.verification import Verification

BATCH_ROWS: Final = 100
"""Items deleted in one go."""
SWEEP_ROWS_MAX: Final = 5_000
"""Items of one partition deleted in one sweep: clients' writes come in between."""
STEPS_MAX: Final = 50
"""Maximum backfill steps of an expiry index per sweep."""
STEP_WAIT_SECONDS: Final = 0.005


class TimeToLive:
    """Sweeps every `interval` seconds."""

    def __init__(self, clock: Clock, replicas: ReplicaDirectory, interval: float) -> None:
        self._clock = clock
        self._watchlist = replicas.watchlist(lambda hosted: hosted.partition.expiry is not None)
        self._interval = interval
        self._verifications: dict[int, tuple[tuple[int, int], Verification | None]] = replicas.notes()
        self._spared: dict[int, set[bytes]] = {}  # row keys that the last sweep left, by partition

    async def run(self) -> None:
        """Sweep until cancelled."""
        while True:
            await asyncio.sleep(self._interval)
            replicas = self._watchlist()
            for partition in self._spared.keys() - {hosted.partition_id for hosted in replicas}:
                del self._spared[partition]
            for hosted in replicas:
                if hosted.partition.expiry is not None and hosted.owns_keys:
                    await self.sweep(hosted)
                    await asyncio.sleep(0)

    async def sweep(self, hosted: HostedReplica, *, spares: bool = True) -> bool:
        """Sweep one partition once, and return whether more may be due. `spares` leaves items that are just written."""
        try:
            await self._make_whole(hosted)
            is_done = await self._delete(hosted, spares)
        except DAMAGE as error:
            hosted.found_damage(error)
            return False
        return not is_done or not (hosted.partition.expiry is None or hosted.partition.expiry.is_whole)

    async def _make_whole(self, hosted: HostedReplica) -> None:
        for _ in range(STEPS_MAX):
            expiry = hosted.partition.expiry
            if expiry is None or expiry.is_whole or not hosted.owns_keys:
                return
            if not self._is_verified(hosted, expiry.generation):
                await asyncio.sleep(STEP_WAIT_SECONDS)
                continue
            position = hosted.propose(expiry.next_step(hosted.store))
            while hosted.owns_keys and hosted.partition.applied.position < position:
                await asyncio.sleep(STEP_WAIT_SECONDS)
                hosted.applying.flush()

    def _is_verified(self, hosted: HostedReplica, generation: int) -> bool:
        """Take a step in verifying the store, once a term. An item that it hid from the backfill would never expire."""
        term = hosted.replica.epoch, generation
        known, verification = self._verifications.get(hosted.partition_id, (None, None))
        if known != term:
            verification = Verification(hosted.store)
        has_passed = verification is None or verification.step()
        self._verifications[hosted.partition_id] = term, None if has_passed else verification
        return has_passed

    async def _delete(self, hosted: HostedReplica, spares: bool) -> bool:
        """A client can read back an item that it wrote already expired, as in DynamoDB: one sweep spares it."""
        now, after = int(self._clock.wall()), b""
        spared_before = self._spared.pop(hosted.partition_id, set())
        for _ in range(0, SWEEP_ROWS_MAX, BATCH_ROWS):
            expiry = hosted.partition.expiry
            if expiry is None or not hosted.owns_keys:
                return expiry is None
            rows = expiry.due(hosted.store, now, after, BATCH_ROWS)
            if not rows:
                return True
            keys = row_keys(rows)
            spared = {key for key in keys if spares and key not in spared_before and self._just_written(hosted, key)}
            self._spared.setdefault(hosted.partition_id, set()).update(spared)
            _expire(hosted, [key for key in keys if key not in spared], int(self._clock.wall() * 1000))
            after = rows[-1]
            await asyncio.sleep(0)
        return False

    def _just_written(self, hosted: HostedReplica, key: bytes) -> bool:
        stored = hosted.store.get(key)
        if stored is None:
            return False
        return self._clock.wall() - stamp_milliseconds(header_of(stored).stamp) / 1000 < self._interval


def _expire(hosted: HostedReplica, keys: list[bytes], wall_ms: int) -> None:
    """Delete the expired items among these row keys. Raises CorruptItem."""
    try:
        for key in keys:
            position = hosted.next_position
            decision = hosted.partition.expire(key, wall_ms, position)
            if decision is not None:
                hosted.payloads.append(decision.payload)
                hosted.answers.expect(position)  # later replies may depend on this entry
                hosted.meter.usage.items_expired += 1
    finally:
        hosted.propose_gathered()
