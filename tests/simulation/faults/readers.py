"""Faults that give readers of changes a backlog while their partitions keep serving."""

import asyncio
from typing import Final
from unittest.mock import patch

from trizone.cluster.wire import storage_pb2

DELAY_SECONDS_MAX: Final = 0.6


async def late_index_rows(storm) -> None:
    """A node's requests to global indexes leave late, each after its own delay."""
    node = storm.node().node
    if node is None or "submit" in vars(node.assembly.calls):
        return
    submit = node.assembly.calls.submit

    def late(call, done):
        if isinstance(call.operation, storage_pb2.IndexWrite) and not storm.over:
            asyncio.get_running_loop().call_later(storm.random.uniform(0, DELAY_SECONDS_MAX), submit, call, done)
        else:
            submit(call, done)

    with patch.object(node.assembly.calls, "submit", late):
        await storm.last(1.0, 4.0)


KINDS: Final = {"late index rows": late_index_rows}
