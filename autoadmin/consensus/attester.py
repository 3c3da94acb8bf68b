"""Runs the roll call of a member of auto-admin: the check, after a start, that it still has all that it once flushed.

Each member counts its flushes, and the others remember that count as its *attesters*. A member that hears of a higher
count than its own has lost data, and stops. `trizone/replication/roll_call.py` has the rules.
"""

import asyncio
from collections.abc import Callable

from trizone.autoadmin.consensus.records import MemberRecord
from trizone.autoadmin.consensus.state import damaged
from trizone.cluster.flush_counts import Attester, FlushCounts
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.settings import AutoAdminSettings
from trizone.replication.replica import Replica
from trizone.replication.roll_call import RUN_BITS


class MemberAttester(Attester):
    """Stops a member that has forgotten flushes, and holds a restarted one back until the others have answered."""

    def __init__(
        self,
        settings: AutoAdminSettings,
        counts: FlushCounts,
        executor: BlockingExecutor,
        random: RandomSource,
        record: MemberRecord,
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
        self._settings = settings

    def start(self, tasks: Tasks, core: Callable[[], Replica | None]) -> None:
        """Start the background work. `core` gives the member's current replica."""
        for work in (self._end_wait(core), self._stop_after_loss(), self.run_saving()):
            tasks.essential(work)

    def admits(self, core: Replica) -> bool:
        """Return whether the replica may take messages: no loss is proved, and it waits for no voter's answer."""
        return self.roll_call.admits(core.voters - {core.replica})

    async def _end_wait(self, core: Callable[[], Replica | None]) -> None:
        """Stop waiting for the other members' answers after `roll_call_seconds`."""
        await asyncio.sleep(self._settings.roll_call_seconds)
        replica = core()
        if replica is not None and not self.admits(replica):
            # A restarted replica doubts its log, and its vote then counts only in a unanimous election. End that too,
            # or the member that has not answered would block every election.
            replica.doubt.end()
        self.roll_call.is_waiting = False

    async def _stop_after_loss(self) -> None:
        """Wait until a loss is proved, and then raise StateError, which stops the member."""
        evidence = await self.loss()
        raise damaged(self._settings.data, evidence)
