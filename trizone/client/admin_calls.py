"""Calls from the command line to auto-admin, with failures as sentences for the operator."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from google.protobuf.message import Message

from trizone.client.operator_access import operator_security
from trizone.cluster.catalog.convert import update_from_wire
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.admin import AdminClient, InDoubtError, NoLeaderError, Reply
from trizone.cluster.clients.records import RecordClient
from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.settings import RouterSettings
from trizone.cluster.wire import admin_pb2, common_pb2
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError

ANSWER_S = 10.0


async def call_admin(admin: AdminClient, method: str, request: Message, kind: type[Reply], unavailable: str) -> Reply:
    """The leader's reply. Raises CommandError, with the text `unavailable` if there is no leader."""
    try:
        return await admin.call(method, request, kind, ANSWER_S, repeat_in_doubt=False)
    except InDoubtError:
        raise CommandError("Auto-admin lost its leader meanwhile: see whether it was done.", code=1) from None
    except NoLeaderError:
        raise CommandError(unavailable, code=1) from None


class AdminConnection:
    """A command's connection to auto-admin."""

    def __init__(self, admin: AdminClient, cluster_id: str) -> None:
        self.cluster_id = cluster_id
        self.client = admin
        self.records = RecordClient(admin, cluster_id)
        self._topology = Topology(cluster_id)

    async def call(self, method: str, request: Message, kind: type[Reply]) -> Reply:
        """The leader's reply. Raises CommandError."""
        return await call_admin(self.client, method, request, kind, "No auto-admin answers.")

    async def topology(self) -> Topology:
        """The current catalog. Later calls fetch only its changes. Raises CommandError."""
        epoch, version = self._topology.at
        request = admin_pb2.WatchRequest(
            cluster_id=self.cluster_id, epoch=epoch, version=version, supported_level=SUPPORTED_LEVEL
        )
        update = await self.call("Admin/Refresh", request, common_pb2.CatalogUpdate)
        if not update.version:
            raise CommandError(f"Auto-admin is of cluster {update.cluster_id}, not of {self.cluster_id}.", code=1)
        self._topology = self._topology.with_update(update_from_wire(update))
        return self._topology


@asynccontextmanager
async def connect_admin(settings: RouterSettings) -> AsyncIterator[AdminConnection]:
    """Connect as the operator. An ApiError in the block becomes a CommandError."""
    transport = GrpcTransport(operator_security(settings))
    try:
        yield AdminConnection(AdminClient(transport, settings.auto_admins), settings.cluster_id)
    except ApiError as error:
        raise CommandError(error.message + ("" if error.message.endswith((".", "?")) else "."), code=1) from None
    finally:
        await transport.close()
