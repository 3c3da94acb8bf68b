"""Runs the roll call of a member of auto-admin: the check, after a start, that it still has all that it once flushed.

Each member counts its flushes, and the others remember that count as its *attesters*. A member that hears of a higher
count than its own has lost data, and stops. `trizone/replication/roll_call.py` has the rules. It also
records which member is out, and after a start waits for its last partner (`trizone/replication/partners.py`).
"""

import asyncio
from collections.abc import Callable, Iterable

from trizone.autoadmin.consensus.records import MemberRecord
from trizone.autoadmin.consensus.state import damaged
from trizone.autoadmin.consensus.wire import PARTITION
from trizone.cluster.flush_counts import Attester, FlushCounts
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.settings import AutoAdminSettings
from trizone.replication import partners
from trizone.replication.lease import NEVER
from trizone.replication.replica import Replica
from trizone.replication.roll_call import RUN_BITS, WAIT_SECONDS


class MemberAttester(Attester):
    """Stops a member that has forgotten flushes, and holds a restarted one back until the others have answered."""

    def __init__(
        self,
        settings: AutoAdminSettings,
        counts: FlushCounts,
        executor: BlockingExecutor,
        random: RandomSource,
        record: MemberRecord,
        wait_s: float = WAIT_SECONDS,
    ) -> None:
        """Begin the roll call with `record`, the member's state at this start. Raises StateError if that lacks flushes.

        A lone member is not checked: it has promised nothing to others, and takes a newer catalog from the nodes.
        """
        if settings.others:
            evidence = counts.loss(record.replica, record.flushes)
            if evidence:
                raise damaged(settings.data, evidence)
        # An id for this start: the number of starts, with random bits because a rolled-back disk repeats that number.
        run = record.incarnation << RUN_BITS | random.below(1 << RUN_BITS)
        super().__init__(record.replica, run, record.flushes, counts, executor)
        self.roll_call.is_waiting = record.incarnation > 1 and not settings.ephemeral
        self.roll_call.wait_s = wait_s
        self.roll_call.on_old_copy = self._found_old_copy
        self._is_old_copy = self.has_lost_partners
        self.doubt = self.roll_call.new_doubt()
        """The doubt of the member's replica, which outlasts a reload of that."""
        self._settings = settings
        self._core: Callable[[], Replica | None] = lambda: None
        self._review_at = NEVER

    @property
    def out_voters(self) -> frozenset[int]:
        """The other members that may lack committed changes."""
        return self.out.get(PARTITION, frozenset())

    def start(self, tasks: Tasks, core: Callable[[], Replica | None]) -> None:
        """Start the background work. `core` gives the member's current replica."""
        self._core = core
        for work in (self._end_wait(), self._stop_after_loss(), self.run_saving()):
            tasks.essential(work)

    def admits(self, core: Replica) -> bool:
        """Return whether the replica may take messages: no loss is proved, and it waits for no voter's answer."""
        return self.roll_call.admits(core)

    def review(self, core: Replica, now: float) -> None:
        """Update who is out, if the member leads and that is due."""
        if self.is_ticking and now >= self._review_at:
            self._review_at = now + partners.REVIEW_SECONDS * core.timing.scale
            partners.review(core)
            self.record_out(PARTITION, core.out)

    def adopt(self, core: Replica, leader: int, out: Iterable[int]) -> None:
        """Take over from a heartbeat who is out."""
        partners.adopt(core, leader, out)
        self.record_out(PARTITION, core.out)

    def awaited(self, now: float) -> frozenset[int]:
        """Return the members for which this one waits without a time limit, because they may alone have changes."""
        core = self._core()
        if core is None or self.roll_call.is_waiting:
            return frozenset()
        voters = partners.awaited(core, now)
        return voters - self.roll_call.answered or voters

    def opened(self, core: Replica) -> None:
        """Have the replica wait for all voters if the disk is known to be an old copy."""
        if self._is_old_copy:
            partners.distrust_all(core)
            self.record_out(PARTITION, core.out)

    def _found_old_copy(self) -> None:
        self._is_old_copy = True
        if (core := self._core()) is not None:
            self.opened(core)

    async def _end_wait(self) -> None:
        """End the short wait for the other members' answers."""
        await asyncio.sleep(self.roll_call.wait_s)
        core = self._core()
        if core is None or not self.admits(core):
            self.doubt.wait_s = 0.0  # or an election would wait for the same member again
        self.roll_call.is_waiting = False

    async def _stop_after_loss(self) -> None:
        """Wait until a loss is proved, and then raise StateError, which stops the member."""
        evidence = await self.loss()
        raise damaged(self._settings.data, evidence)
