"""Verifies a replica's store for a job that has copied items from it, since a damaged store can hide items.

A job calls `note_read` whenever it reads items, and then `step` until the store has passed. Only then does the copy
count. The check proves nothing about another file, or about what another leader has sent. So each copy has a *source*,
which names one file in one term, and a job that finds another source goes back to its last verified item.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.pace import JobSteps, TimeShare
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage.integrity.verification import STEP_ROWS, Verification, expect_step
from trizone.storagenode.storage.paging.probe import RowProbe

TURNS: Final = 2
TURN_IDLE_S: Final = 30.0
"""A job that takes no step for so long keeps its progress, but no longer makes others wait."""
TURN_POLL_INTERVAL_S: Final = 0.1
ROUNDS: Final = 3
"""A backfill verifies its store so often. Each time costs a walk, and a new leader repeats the unverified round."""
ROUND_ITEMS_MIN = 1024


def source_of(hosted: HostedReplica) -> bytes:
    """Return a name for the replica's present file and term. A term has one leader, and ends if that restarts."""
    return b"%d.%d.%d" % (hosted.partition_id, hosted.replica.epoch, hosted.lifecycle.swaps)


class VerificationTurns:
    """Lets one kind of job verify only `TURNS` large stores at once, because each verification holds memory."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._stepped_at: dict[VerifiedCopy, float] = {}

    def take(self, copy: VerifiedCopy, *, has_begun: bool) -> bool:
        """Return whether the copy may take a step now. One that has begun always may."""
        now = self._clock.boottime()
        self._stepped_at = {each: at for each, at in self._stepped_at.items() if now - at < TURN_IDLE_S}
        may_step = has_begun or len(self._stepped_at) < TURNS
        if may_step:
            self._stepped_at[copy] = now
        return may_step

    def give_back(self, copy: VerifiedCopy) -> None:
        """End the copy's turn, if it has one."""
        self._stepped_at.pop(copy, None)


class VerifiedCopy:
    """One job's reads of a store, and their verification. Call `close` if the job ends before the store has passed."""

    def __init__(self, hosted: HostedReplica, turns: VerificationTurns | None = None) -> None:
        self.source = b""
        """The source of the items that await verification, or empty if there are none."""
        self.awaits_turn = False
        """Whether the last step did nothing, because other stores are being verified."""
        self._hosted = hosted
        self._turns = turns
        self._items = 0
        self._passed = b""  # the source that has last passed
        self._verification: Verification | None = None

    @property
    def is_lost(self) -> bool:
        """Whether the items that were read cannot be verified any more."""
        return bool(self.source) and (self._hosted.dropped or self.source != source_of(self._hosted))

    @property
    def has_passed(self) -> bool:
        """Whether the present source has passed a verification, before or after any reads."""
        return self._passed == source_of(self._hosted)

    @property
    def is_verifying(self) -> bool:
        """Whether a verification has begun or waits for its turn."""
        return self._verification is not None or self.awaits_turn

    @property
    def has_full_round(self) -> bool:
        """Whether a backfill has read so many items that it should verify them before it reads on."""
        return self._items >= max(ROUND_ITEMS_MIN, self._hosted.partition.applied.items / ROUNDS)

    def note_read(self, items: int = 0) -> None:
        """Record a read. A verification starts over, and no compaction replaces the file until one has passed."""
        self._end_verification()
        self.source = self.source or source_of(self._hosted)
        self._items += items
        self._hosted.lifecycle.unverified_copies.add(self)

    def expect_step(self, rows: int, probe: RowProbe) -> None:
        """Tell the probe what the next `step` will read. Those pages must be fetched before each step."""
        expect_step(self._verification, rows, probe)

    def step(self, rows: int) -> bool:
        """Verify so many more rows, and return whether the store has passed. Raises CorruptItem and StoreBroken."""
        assert not self.is_lost, "the job must read its items again"
        turns = self._turns if self._hosted.store.is_large else None  # a small one needs little memory
        self.awaits_turn = turns is not None and not turns.take(self, has_begun=self._verification is not None)
        if self.awaits_turn:
            return False
        verification = self._verification = self._verification or Verification(self._hosted.store)
        try:
            has_passed = verification.step(rows)
        except Exception:
            self._end_verification()
            raise
        if has_passed:
            self._passed = source_of(self._hosted)
            self.close()
        return has_passed

    async def verify(self, share: TimeShare, may_go_on: Callable[[], bool]) -> bool:
        """Fetch pages and take steps until the store has passed. Return False if `may_go_on` ends that early."""
        steps = JobSteps(share)
        while True:
            rows = share.step_size(STEP_ROWS)
            if await self._hosted.pages.fetch(self._hosted.store, partial(self.expect_step, rows)):
                steps.begin()
            if not may_go_on():
                return False
            if self.step(rows):
                return True
            if self.awaits_turn:
                await asyncio.sleep(TURN_POLL_INTERVAL_S)
                steps.begin()
            await steps.rest()

    def close(self) -> None:
        """Forget the reads, and give up the verification's memory and turn. The object can then be used again."""
        self._end_verification()
        self.source, self._items = b"", 0
        self._hosted.lifecycle.unverified_copies.discard(self)

    def _end_verification(self) -> None:
        self._verification, self.awaits_turn = None, False
        if self._turns is not None:
            self._turns.give_back(self)
