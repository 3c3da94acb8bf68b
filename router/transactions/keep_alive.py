"""Signals that a transaction's coordinator is still alive while the first phase of its commit takes long.

In that phase partitions *mark*, that is lock, the transaction's items. Transaction recovery takes marks that are 2 s
old for those of a dead coordinator, and aborts the attempt. Under load that would cancel work that is nearly done. So
the coordinator keeps updating the transaction's row in the *ledger*, the internal table of commits.
"""

import asyncio
import contextlib
from typing import Final

from trizone.cluster import ledger
from trizone.cluster.runtime.tasks import start
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table
from trizone.router.core.context import RequestContext

PAUSE_SECONDS: Final = 0.75
SECONDS_MAX: Final = 8.0
"""Beyond this, a partition is probably unavailable, and the items that are marked in others should be freed."""


class KeepAlive:
    """Writes to the attempt's ledger row until `stop`. A quick attempt pays only for one timer."""

    __slots__ = ("_work",)

    def __init__(self, context: RequestContext, table: Table, transaction: bytes, attempt: bytes) -> None:
        # First a timer, and once that has fired, the task that writes. `stop` cancels either.
        self._work: asyncio.TimerHandle | asyncio.Task[Exception | None] = asyncio.get_running_loop().call_later(
            PAUSE_SECONDS, self._begin, context, table, transaction, attempt
        )

    def stop(self) -> None:
        """Write no more."""
        self._work.cancel()

    def _begin(self, context: RequestContext, table: Table, transaction: bytes, attempt: bytes) -> None:
        async def write() -> None:
            until = context.clock.boottime() + SECONDS_MAX
            while context.clock.boottime() < until:
                update = ledger.keep_alive(transaction, attempt, int(context.clock.wall() * 1000))
                with contextlib.suppress(ApiError):
                    await context.executor.call(ledger.ledger_call(table, update))
                await asyncio.sleep(PAUSE_SECONDS)

        self._work = start(write)
