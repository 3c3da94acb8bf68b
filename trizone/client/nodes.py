"""Lists, drains and removes the storage nodes of a running cluster through auto-admin."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from trizone.client.admin_calls import call_admin
from trizone.client.operator_access import operator_security
from trizone.cluster.clients.admin import AdminClient
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.settings import RouterSettings
from trizone.cluster.wire import admin_pb2
from trizone.errors import CommandError

UNAVAILABLE = "No auto-admin answers: nodes cannot be listed or changed now."
METHOD = "Admin/Nodes"


@dataclass(frozen=True)
class NodeStatus:
    """One storage node. `state` is live, draining, silent (for `silent_seconds`) or lost. `replicas` counts its
    assigned replicas, `leaving` those moving away, and `leaders` those that serve. `disk_free` is in bytes.
    """

    name: str
    id: int
    zone: str
    address: str
    state: str
    silent_seconds: int
    replicas: int
    leaving: int
    leaders: int
    disk_free: int | None


def ask(settings: RouterSettings, node: str, change: admin_pb2.NodeRequest.Change) -> tuple[list[NodeStatus], str]:
    """The nodes after the change, and what the operator should know. Raises CommandError."""
    return asyncio.run(_ask(settings, node, change))


async def _ask(
    settings: RouterSettings, node: str, change: admin_pb2.NodeRequest.Change
) -> tuple[list[NodeStatus], str]:
    transport = GrpcTransport(operator_security(settings))
    request = admin_pb2.NodeRequest(cluster_id=settings.cluster_id, node=node, change=change)
    try:
        admin = AdminClient(transport, settings.auto_admins)
        reply = await call_admin(admin, METHOD, request, admin_pb2.NodeReply, UNAVAILABLE)
    finally:
        await transport.close()
    if reply.error_message:
        raise CommandError(reply.error_message, code=1)
    return [_status(state) for state in reply.nodes], reply.note


def _status(state: admin_pb2.NodeState) -> NodeStatus:
    return NodeStatus(
        name=state.node.name,
        id=state.node.node,
        zone=state.node.zone,
        address=state.node.address,
        state=state.state,
        silent_seconds=state.silent_seconds,
        replicas=state.replicas,
        leaving=state.leaving,
        leaders=state.leaders,
        disk_free=state.disk_free if state.disk_free or state.state in ("live", "draining") else None,
    )
