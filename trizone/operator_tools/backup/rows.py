"""Reaches the internal tables of stacks and mappings through auto-admin, which needs no user's credentials."""

from collections.abc import Sequence

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.admin import raise_for_error
from trizone.cluster.clients.changes import CatalogChanges
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.kinds import BY_TYPE
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.wire import admin_pb2, storage_pb2
from trizone.dynamo.errors import ApiError


class RelayedRows:
    """An adapter that lets backup and restore reuse the routers' code for internal tables, by relaying its calls.

    That code takes a `RowContext`, which has a `catalog` (`topology`, `refresh`) and an `executor` (`call`,
    `call_all`). This object is all three. All methods raise ApiError.
    """

    def __init__(self, admin: AdminConnection, topology: Topology) -> None:
        self._admin = admin
        self.topology = topology
        self.catalog = self
        self.executor = self
        self.clock = SystemClock()
        self.random = admin.random
        self.changes = CatalogChanges(admin.client, admin.cluster_id, lambda _epoch, _version: self.refresh())

    async def refresh(self) -> None:
        """Fetch the current catalog."""
        self.topology = await self._admin.topology()

    async def call(self, call: Call) -> storage_pb2.Reply:
        """Return the partition's reply to a query or a put."""
        request = storage_pb2.Request(table=call.table.id, operation_id=call.operation_id)
        operation_field = BY_TYPE[type(call.operation)].field
        getattr(request, operation_field).CopyFrom(call.operation)
        relayed = admin_pb2.RowsRequest(
            cluster_id=self._admin.cluster_id, key=call.key, request=request.SerializeToString()
        )
        reply = await self._admin.call("Admin/Rows", relayed, admin_pb2.RowsReply)
        raise_for_error(reply)
        return storage_pb2.Reply.FromString(reply.reply)

    async def call_all(self, calls: Sequence[Call]) -> list[storage_pb2.Reply | ApiError]:
        """Make the calls one after the other."""
        return [await self.call(call) for call in calls]
