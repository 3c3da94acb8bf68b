"""Waits until a table's global and vector indexes have all of its writes, whichever router answered them."""

import asyncio
from contextlib import suppress
from functools import partial
from typing import Final

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.executor import CallRunner
from trizone.cluster.requests.fan_out import fan_out
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table

TIMEOUT_S: Final = 5.0
POLL_MS: Final = 100


async def let_indexes_catch_up(table: Table, executor: CallRunner) -> None:
    """Wait for all indexes of the table, but give up on one that fails or takes `TIMEOUT_S`."""

    async def wait_for(index_table: int, partition: Partition) -> None:
        wait = storage_pb2.IndexWait(index_table=index_table, wait_ms=POLL_MS)
        with suppress(ApiError, TimeoutError):
            async with asyncio.timeout(TIMEOUT_S):
                while True:
                    reply = await executor.call(Call.to(partition, table, storage_pb2.Statistics(index_wait=wait)))
                    # The reply has the log position that the index has yet to reach, or 0 once it has caught up. Asking
                    # for that position from now on keeps later writes from prolonging the wait.
                    wait.position = reply.statistics.index_lacks
                    if not wait.position:
                        return

    await asyncio.gather(
        *(fan_out(executor, table.id, partial(wait_for, each.table)) for each in table.derived_indexes)
    )
