"""Turns throttling on or off in a running cluster. All functions raise CommandError."""

from __future__ import annotations

from msgspec.structs import replace

from trizone.client.admin_calls import AdminConnection, connect_admin
from trizone.cluster.catalog.conflict import Conflict
from trizone.cluster.catalog.throttling import DEFAULT_POLICY, POLICIES, POLICY_ID, policy_of
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.admin import raise_for_error
from trizone.cluster.features import Feature
from trizone.cluster.settings import RouterSettings
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import validation
from trizone.dynamo.table import encode_table
from trizone.dynamo.throughput_limits import Mode
from trizone.errors import CommandError

ATTEMPTS_MAX = 20


async def switch_cluster(settings: RouterSettings, mode: Mode | None) -> str:
    """Set the cluster's mode, if one is given. Returns the mode and the tables with a switch of their own."""
    async with connect_admin(settings) as admin:
        if mode is not None:
            _check_level(await admin.topology())
            await admin.records.change(POLICIES, POLICY_ID, lambda old: replace(old or DEFAULT_POLICY, mode=mode))
        topology = await admin.topology()
    tables = [record.table for record in topology.tables.values()]
    own = sorted(f"Table {table.name}: {table.throttling}" for table in tables if table.throttling)
    return "\n".join([f"Throttling: {policy_of(topology).mode}", *own])


async def switch_table(settings: RouterSettings, name: str, switch: str) -> str:
    """Set a table's switch to on, off or default, and return its effect."""
    async with connect_admin(settings) as admin:
        is_throttled = await set_table_switch(admin, name, switch)
    return f"Throttling is {'on' if is_throttled else 'off'} for table {name}."


async def set_table_switch(admin: AdminConnection, name: str, switch: str) -> bool:
    """Set a table's switch, and return whether the table is throttled now. Also raises ApiError."""
    for _ in range(ATTEMPTS_MAX):
        topology = await admin.topology()
        _check_level(topology)
        if (table := topology.table_named(name)) is None:
            raise validation(f"There is no table {name!r}.")
        table = replace(table, throttling="" if switch == "default" else switch)
        request = admin_pb2.TableRequest(
            cluster_id=admin.cluster_id,
            name=name,
            definition=encode_table(table),
            schema_version=table.schema_version,
            table_version=topology.tables[table.id].version,
        )
        reply = await admin.call("Admin/UpdateTable", request, admin_pb2.TableReply)
        if reply.error_type != Conflict.TYPE:
            raise_for_error(reply)
            return policy_of(topology).applies_to(table)
    raise CommandError(f"Table {name} keeps changing; try again.", code=1)


def _check_level(topology: Topology) -> None:
    if not topology.enabled(Feature.THROTTLING):
        raise CommandError("Throttling needs the new version on every process: finish the upgrade first.", code=1)
