"""Names the call Admin/RollCall, and uses it to tell auto-admin's members why a process stops.

A restarted storage node makes the same call to learn whether its log has lost data
(`storagenode/replicas/roll_call.py`). `autoadmin/node_attester.py` answers both.
"""

import asyncio
from collections.abc import Iterable
from typing import Final

from trizone.cluster.net.transport import Transport
from trizone.cluster.wire import node_pb2

METHOD: Final = "Admin/RollCall"
CALL_TIMEOUT_S: Final = 1.0


async def report_failure(transport: Transport, members: Iterable[str], failure: node_pb2.RollCall) -> None:
    """Tell the members that answer why this process stops, for `trizone status`."""
    message = failure.SerializeToString()
    calls = (transport.call(address, METHOD, message, CALL_TIMEOUT_S) for address in members)
    await asyncio.gather(*calls, return_exceptions=True)
