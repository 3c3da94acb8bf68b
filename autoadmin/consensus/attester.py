"""A member's part in the roll call (`trizone.replication.roll_call`)."""

from __future__ import annotations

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
        """`record` is that of this start. Raises StateError if the state has lost its last flushes.

        A lone member has promised nothing to others, and takes a newer catalog from the storage nodes.
        """
        if settings.others and (evidence := counts.loss(record.replica, record.flushes)):
            raise damaged(settings.data, evidence)
        run = record.incarnation << RUN_BITS | random.below(1 << RUN_BITS)
        super().__init__(record.replica, run, record.flushes, counts, executor)
        self.roll_call.is_waiting = record.incarnation > 1 and not settings.ephemeral
        self._settings = settings

    def start(self, tasks: Tasks, core: Callable[[], Replica | None]) -> None:
        """Start the background work. `core` gives the member's current replica."""
        for work in (self._end_wait(core), self._stop_after_loss(), self.run_saving()):
            tasks.essential(work)

    def admits(self, core: Replica) -> bool:
        """Whether the replica may take messages."""
        return self.roll_call.admits(core.voters - {core.replica})

    async def _end_wait(self, core: Callable[[], Replica | None]) -> None:
        await asyncio.sleep(self._settings.roll_call_seconds)
        if (replica := core()) is not None and not self.admits(replica):
            replica.doubt.end()
        self.roll_call.is_waiting = False

    async def _stop_after_loss(self) -> None:
        raise damaged(self._settings.data, await self.loss())
