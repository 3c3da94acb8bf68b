"""Implements time to live: deletes expired items at a steady rate, in the partitions that this node leads.

Each partition has an expiry index (`state.expiry`), which lists its items by expiry time. A sweep first advances the
backfill of that index, if the setting has changed, and then deletes the items that it lists as expired.

Each item is rechecked when its delete is evaluated, since an update may have changed its expiry time. The delete is an
ordinary log entry, flagged as written by the service.

`partition.expiry` is None without time to live, and `is_whole` once its backfill is complete. `hosted.owns_keys` says
that the replica is a serving leader that no split is closing. Both can change at any `await`.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final

from trizone.cluster.runtime.clock import Clock, may_delete_by_age
from trizone.dynamo.codec import header_of, stamp_milliseconds
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.replicas.containment import containing
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.state.expiry import row_keys
from trizone.storagenode.storage.paging.probe import RowProbe

BATCH_ROWS: Final = 100
"""Items deleted before the sweep yields to the event loop."""
SWEEP_ROWS_MAX: Final = 5_000
"""The most items that one sweep deletes in one partition, to leave room for clients' writes."""
STEPS_MAX: Final = 50
"""Maximum backfill steps of an expiry index per sweep."""
STEP_POLL_INTERVAL_S: Final = 0.005
CATCH_UP_POLLS: Final = 200


class TimeToLive:
    """The background loop that sweeps a node's partitions for expired items every `interval` seconds.

    `may_expire` says whether a leader's items are current enough. `before_write` is called with a leader and the time
    in milliseconds, ahead of each batch of deletes.
    """

    def __init__(
        self,
        clock: Clock,
        replicas: ReplicaDirectory,
        interval: float,
        may_expire: Callable[[HostedReplica], bool],
        before_write: Callable[[HostedReplica, int], None],
    ) -> None:
        self._before_write = before_write
        self._may_expire = may_expire
        self._clock = clock
        self._watchlist = replicas.watchlist(lambda hosted: hosted.partition.expiry is not None)
        self._interval = interval
        self._spared: dict[int, set[bytes]] = {}  # by partition: just written items that the last sweep left

    async def run(self) -> None:
        """Sweep until cancelled."""
        while True:
            await asyncio.sleep(self._interval)
            replicas = self._watchlist()
            for partition in self._spared.keys() - {hosted.partition_id for hosted in replicas}:
                del self._spared[partition]
            for hosted in replicas:
                if hosted.partition.expiry is not None and hosted.owns_keys and not _pauses_after_error(hosted):
                    with containing(hosted, ReplicaWork.EXPIRY):
                        await self.sweep(hosted)
                    await asyncio.sleep(0)

    async def sweep(self, hosted: HostedReplica, *, spares: bool = True) -> bool:
        """Sweep one partition once, and return whether work may be left. Damage is reported for repair.

        With `spares`, an item that was written within the last interval survives one sweep. So a client can read back
        an item that it wrote already expired, as in DynamoDB.
        """
        try:
            await self._backfill_index(hosted)
            is_done = await self._delete_expired(hosted, spares)
        except DAMAGE as error:
            hosted.found_damage(error)
            return False
        return not is_done or not (hosted.partition.expiry is None or hosted.partition.expiry.is_whole)

    async def _backfill_index(self, hosted: HostedReplica) -> None:
        """Propose up to `STEPS_MAX` steps of the expiry index's backfill, and wait for each to be applied."""
        for _ in range(STEPS_MAX):
            if (expiry := hosted.partition.expiry) is None or expiry.is_whole:
                return
            await hosted.pages.fetch(hosted.store, expiry.expect_step)
            if hosted.partition.expiry != expiry or not hosted.owns_keys:
                return
            position = hosted.propose(expiry.next_step(hosted.store))
            while hosted.owns_keys and hosted.partition.applied.position < position:
                await asyncio.sleep(STEP_POLL_INTERVAL_S)
                hosted.applying.flush()

    async def _delete_expired(self, hosted: HostedReplica, spares: bool) -> bool:
        """Propose the deletes of expired items, in batches. Return whether nothing more can be deleted now."""
        now, after = int(self._clock.wall()), b""
        spared_before = self._spared.pop(hosted.partition_id, set())
        for _ in range(0, SWEEP_ROWS_MAX, BATCH_ROWS):
            await hosted.pages.fetch(hosted.store, partial(_expect_due, hosted, now, after))
            expiry = hosted.partition.expiry
            if expiry is None or not hosted.owns_keys:
                return expiry is None
            if not may_delete_by_age(self._clock) or not self._may_expire(hosted):
                return True
            rows = expiry.due(hosted.store, now, after, BATCH_ROWS)
            if not rows:
                return True
            keys = row_keys(rows)
            spared = {key for key in keys if spares and key not in spared_before and self._is_fresh(hosted, key)}
            self._spared.setdefault(hosted.partition_id, set()).update(spared)
            wall_ms = int(self._clock.wall() * 1000)
            self._before_write(hosted, wall_ms)
            _expire(hosted, [key for key in keys if key not in spared], wall_ms)
            after = rows[-1]
            if hosted.pages.is_cold and not await _catches_up(hosted):
                return False
            await asyncio.sleep(0)
        return False

    def _is_fresh(self, hosted: HostedReplica, key: bytes) -> bool:
        """Return whether the item was written within the last sweep interval."""
        stored = hosted.store.get(key)
        if stored is None:
            return False
        return self._clock.wall() - stamp_milliseconds(header_of(stored).stamp) / 1000 < self._interval


async def _catches_up(hosted: HostedReplica) -> bool:
    """Wait until the proposed entries have their pages, and return False if that takes long.

    Otherwise deletes would be proposed far faster than a cold store applies them, and clients would wait behind them.
    """
    position, queue = hosted.replica.last_position, hosted.applying
    for _ in range(CATCH_UP_POLLS):
        if not hosted.owns_keys or hosted.replica.applying - len(queue.held) >= position:
            return True
        await asyncio.sleep(STEP_POLL_INTERVAL_S)
    return False


def _expect_due(hosted: HostedReplica, now: int, after: bytes, probe: RowProbe) -> None:
    """Tell the probe which items the next batch will delete."""
    if (expiry := hosted.partition.expiry) is not None:
        hosted.partition.items.expect(row_keys(expiry.due(probe.rehearsal, now, after, BATCH_ROWS)), probe)


def _pauses_after_error(hosted: HostedReplica) -> bool:
    """Return whether a failing expiry must wait. Another error would restart a copy of the store, as for a split."""
    errors = hosted.errors
    return errors.is_failing(ReplicaWork.EXPIRY) and bool(
        errors.pause_s(ReplicaWork.EXPIRY) or hosted.partition.observers
    )


def _expire(hosted: HostedReplica, keys: list[bytes], wall_ms: int) -> None:
    """Propose a delete for each of these items that is still expired and not locked. Raises CorruptItem."""
    try:
        for key in keys:
            position = hosted.proposals.next_position
            decision = hosted.partition.expire(key, wall_ms, position)
            if decision is not None:
                hosted.proposals.payloads.append(decision.payload)
                hosted.answers.expect(position)  # later replies may depend on this entry
                hosted.meter.usage.items_expired += 1
    finally:
        hosted.proposals.propose_gathered()
