"""Locks replicas when the key service refuses their keys, and unlocks them when the keys arrive.

A locked replica logs, votes, leads and takes checkpoints, but serves nothing (`state.locked`). It is not damaged.
It cannot decrypt committed entries, so it stores them as they are. These *deferred* entries are replayed when the keys
arrive. If they grow too large before that, a follower replaces its store with its leader's snapshot.

The keys are a table's encryption keys. The *key ring* fetches them from the key service and caches them; a node without
a key service has none. `store.keys.record` names the keys that a store needs, and is None without encryption. Keys may
be *missing* on this node alone, so another replica should lead. If they are *refused*, the others are locked too.

An unforeseen error locks a replica as well: for a moment after deciding a write, and for good if it halts (`halts.py`).
"""

import asyncio
import logging
from typing import Final

from trizone.cluster.runtime.waiting import wait_at_most
from trizone.storagenode.core.store_errors import DAMAGE, MapFull, StoreFull, StoreLocked
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import ReplicaState, StorePurpose
from trizone.storagenode.state.locked import LockedMachine
from trizone.storagenode.storage.paging.fetcher import PageLatch
from trizone.storagenode.transfer.installer import Installer
from trizone.storagenode.upkeep.halts import Halts

CHECK_SECONDS: Final = 0.25
"""The pause between looks while a replica is locked, and how long a leader waits for keys before it hands over."""
STEP_SECONDS: Final = 0.005
"""The pause while a leader that has its keys again waits for its last entries to commit."""
IDLE_INTERVAL_S: Final = 5.0
HAND_OVER_INTERVAL_S: Final = 1.0
"""How often a locked leader asks whether its followers have the keys."""

_log = logging.getLogger(__name__)


class Locking:
    """Follows the key ring for all replicas of a node."""

    def __init__(self, parts: NodeParts, installer: Installer, halts: Halts) -> None:
        self._keys = parts.keys
        self._clock = parts.clock
        self._tasks = parts.tasks
        self._space = parts.space
        self._replicas = parts.replicas
        self._hand_overs = parts.hand_overs
        self._installer = installer
        self._halts = halts
        self._settings = parts.settings
        self._woken = asyncio.Event()
        self._ask_at: dict[HostedReplica, float] = {}  # when each locked leader next tries to hand over
        self._turns: dict[HostedReplica, PageLatch] = {}  # the locked replicas, from the one that has waited longest
        self._is_fetching = False
        self._deferred: dict[HostedReplica, int] = {}  # bytes, when they were last counted
        self._left_by_fetch: dict[HostedReplica, int] = {}  # the deferred bytes that remained after the last fetch
        self._refused: set[str] = set()  # ids of keys

    def wake(self) -> None:
        """Check the replicas now, because one was locked or the ring has news."""
        self._woken.set()

    async def run(self) -> None:
        """Follow the ring until cancelled, and then close it."""
        if (ring := self._keys.ring) is None:
            while True:  # a locked leader still makes way for one that has a key service
                await self._pause(self._look() if any(hosted.locked for hosted in self._replicas) else None)
        ring.watchers.append(self.wake)
        try:
            while True:
                self._follow_ring()
                await self._pause(self._look())
        finally:
            await ring.close()

    async def _pause(self, seconds: float | None) -> None:
        await wait_at_most(self._woken, seconds)
        self._woken.clear()
        await asyncio.sleep(0)

    def _follow_ring(self) -> None:
        """Refresh each store's keys, lock the replicas that lack them, and drop unused or refused keys from memory."""
        ring, used = self._keys.ring, {}
        assert ring is not None
        for hosted in self._replicas:
            if (record := hosted.store.keys.record) is not None:
                used[record.keys.id] = record.keys
                hosted.store.keys.refresh()
                hosted.lifecycle.lock_if_keyless()
        ring.retain(used)
        refused = {id_: message for id_, keys in used.items() if (message := ring.refusal(keys))}
        for id_, message in refused.items():
            ring.forget(used[id_])
            if id_ not in self._refused:
                _log.warning("a table is locked until the key service accepts its key again: %s", message)
        self._refused = set(refused)

    def _look(self) -> float:
        """Take a step for each locked replica. Returns the seconds until the next look."""
        locked = [each for each in self._turns if ReplicaState.LOCKED in each.lifecycle.states]
        locked += [each for each in self._replicas if each.locked and each not in self._turns]
        self._turns = {each: self._turns.get(each) or PageLatch() for each in locked}
        self._ask_at = {each: self._ask_at[each] for each in locked if each in self._ask_at}
        self._left_by_fetch = {each: self._left_by_fetch[each] for each in locked if each in self._left_by_fetch}
        pause, until = IDLE_INTERVAL_S, self._clock.boottime() + STEP_SECONDS
        for hosted in locked:
            record = hosted.store.keys.record
            if hosted.is_halted:  # also one that halted while it was opened, and could emit no event
                self._halts.consider(hosted)
            if hosted.allows(StorePurpose.UNLOCK) and not hosted.store.keys.missing:
                # Once this pass has used up its time, the remaining replicas only ask for another pass at once.
                pause = min(pause, self._unlock(hosted) if self._clock.boottime() <= until else 0.0)
            if hosted.locked and not (record is not None and self._keys.refusal(record.keys)):
                pause = min(pause, CHECK_SECONDS)
                self._make_way(hosted)
        if not self._is_fetching:
            self._bound_deferred(locked)
        return pause

    def _unlock(self, hosted: HostedReplica) -> float:
        """Replay some deferred entries, and unlock after the last. Return the seconds until the next step is due."""
        machine, replica = hosted.partition, hosted.replica
        assert isinstance(machine, LockedMachine)
        latch = self._turns[hosted] = self._turns.pop(hosted)  # move it to the end of the line
        if not latch.opens(hosted.pages, hosted.store, machine.expect_replay, lambda: None):
            return STEP_SECONDS
        try:
            hosted.applying.flush()
            if hosted.partition is not machine or not machine.replay_some():
                return 0.0
            if replica.role == "leader" and machine.applied.position < replica.last_position:
                return STEP_SECONDS  # a new machine would decide writes without knowing those in flight
            hosted.lifecycle.unlock()
        except StoreLocked, MapFull:  # a deferred entry has named newer keys, or the map has yet to grow
            return CHECK_SECONDS
        except StoreFull as error:
            self._space.write_failed(error)
            return CHECK_SECONDS
        except DAMAGE as error:
            # No verification decrypts deferred rows, so the checkpoint may have the flaw too. The replay then fails
            # again, and after such a relapse the repair asks the peers first (`reopening.py`).
            hosted.events.damaged(hosted, Damage.STORE, f"its deferred entries cannot be applied ({error})")
            return CHECK_SECONDS
        except Exception as error:
            hosted.contain(ReplicaWork.APPLYING, error, machine.applying_at)
        return IDLE_INTERVAL_S

    def _make_way(self, hosted: HostedReplica) -> None:
        """Hand over to a replica that is not locked. Locked ones answer appends as those without a state do."""
        replica, now = hosted.replica, self._clock.boottime()
        if replica.role != "leader" or replica.handing_over:
            self._ask_at.pop(hosted, None)
            return
        if now < self._ask_at.setdefault(hosted, now + CHECK_SECONDS):
            return
        self._ask_at[hosted] = now + HAND_OVER_INTERVAL_S
        behind = frozenset(
            voter for voter in replica.elections.successors if replica.match_of(voter) != replica.last_position
        )
        self._hand_overs.to_intact(hosted, HAND_OVER_INTERVAL_S, behind)

    def _bound_deferred(self, locked: list[HostedReplica]) -> None:
        """While the node's deferred entries exceed their bound, one follower after another takes its leader's state.

        Only those that grow do, since the state must be newer than their own, and only if they hold a fair part.
        """
        settings, space = self._settings, self._space
        room = 0 if space.short else space.free - settings.disk_reserve_bytes
        bound = max(min(settings.log_bytes_max, room), settings.log_segment_bytes)
        before, self._deferred = self._deferred, {each: _deferred_bytes(each) for each in locked}
        if sum(self._deferred.values()) <= bound:
            return
        least = bound // (2 * len(locked))
        growing = [each for each, size in self._deferred.items() if size > max(before.get(each, size), least)]

        def gain(hosted: HostedReplica) -> float:
            """Estimate the bytes that a fetch frees for each byte that it downloads."""
            return _deferred_bytes(hosted) / (hosted.partition.applied.size + settings.log_segment_bytes)

        if (hosted := max(filter(self._may_fetch, growing), key=gain, default=None)) is not None:
            self._is_fetching = True
            self._tasks.essential(self._fetch(hosted))

    def _may_fetch(self, hosted: HostedReplica) -> bool:
        """Return whether this is a follower that could shed its deferred entries by fetching its leader's snapshot.

        A fetch that freed nothing, as from a locked leader, is repeated only once the entries have doubled.
        """
        replica, keys, deferred = hosted.replica, hosted.store.keys, _deferred_bytes(hosted)
        if replica.leader in (0, replica.replica) or replica.wanted_snapshot is not None or hosted.health.is_damaged:
            return False
        if not (keys.missing or hosted.is_halted) or (keys.record is not None and self._keys.refusal(keys.record.keys)):
            return False  # it is replaying them, or its leader is locked too
        adds_data = self._space.short and deferred <= hosted.partition.applied.size
        return deferred > 2 * self._left_by_fetch.get(hosted, 0) and not adds_data

    async def _fetch(self, hosted: HostedReplica) -> None:
        await self._installer.take_leaders_state(hosted)
        self._left_by_fetch[hosted] = _deferred_bytes(hosted)
        self._is_fetching = False
        self.wake()


def _deferred_bytes(hosted: HostedReplica) -> int:
    return hosted.partition.deferred_bytes if isinstance(hosted.partition, LockedMachine) else 0
