"""Reads and writes the rows of stacks and mappings for cluster backups, since operators cannot call storage nodes.

CloudFormation stacks and Lambda event source mappings are stored in the internal tables "stacks" and "triggers". To
back them up or restore them, the command line wraps a storage request in Admin/Rows, and auto-admin forwards it.
"""

from typing import Final

from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.executor import Control
from trizone.cluster.net.transport import Transport
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.executor import SILENCE_TIMEOUT_S, Executor
from trizone.cluster.requests.pushed_catalog import PushedCatalog
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import admin_pb2, storage_pb2
from trizone.dynamo.errors import ApiError, validation

RELAYED: Final = (("stacks", "query"), ("stacks", "put"), ("triggers", "put"))
"""The internal tables and operations that backups and restores need."""
REQUEST_S: Final = 8.0
"""Shorter than the command line's timeout, so that it gets the cause of a failure."""


class RowRelay:
    """Relays one request to a partition of an internal table."""

    def __init__(self, control: Control, adoption: Adoption, transport: Transport, clock: Clock) -> None:
        self._control, self._adoption, self._transport, self._clock = control, adoption, transport, clock

    async def answer(self, message: bytes) -> bytes:
        """Serve Admin/Rows: forward the wrapped request to the partition of its `key`, and wrap the reply or error."""
        request = admin_pb2.RowsRequest.FromString(message)
        try:
            # This refuses callers of another cluster, and all calls while a lost catalog is being recovered.
            with self._adoption.checked_call(request.cluster_id, "a request for internal rows failed"):
                reply = await self._relay(storage_pb2.Request.FromString(request.request), request.key)
        except ApiError as error:
            return admin_pb2.RowsReply(error_type=error.type, error_message=error.message).SerializeToString()
        return admin_pb2.RowsReply(reply=reply.SerializeToString()).SerializeToString()

    async def _relay(self, request: storage_pb2.Request, key: bytes) -> storage_pb2.Reply:
        topology, operation = self._control.topology, request.WhichOneof("operation")
        table = topology.live_table(request.table)
        if table is None or operation is None or (table.internal, operation) not in RELAYED:
            raise validation("Auto-admin only queries the rows of stacks, and puts those of stacks and mappings.")
        catalog = PushedCatalog(lambda: self._control.topology)
        calls = Executor(
            self._transport,
            catalog,
            self._clock,
            topology.cluster_id,
            request_time=REQUEST_S,
            silence=SILENCE_TIMEOUT_S * self._control.view.timer_scale,
            name="auto-admin",
        )
        try:
            return await calls.call(Call(table, key, getattr(request, operation), request.operation_id))
        finally:
            calls.abandon()
