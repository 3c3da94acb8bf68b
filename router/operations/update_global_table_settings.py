"""UpdateGlobalTableSettings (version 2017.11.29): billing and write capacity, which all replicas share."""

from __future__ import annotations

from typing import Any, Final

import msgspec
import orjson

from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.table import Table, Throughput
from trizone.dynamo.throughput_changes import changed_throughput, switches_with
from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.tables.global_tables import describe_settings, find_global_table, replication_group
from trizone.router.tables.replicas import with_shared_changes
from trizone.router.tables.table_changes import change_table
from trizone.router.tables.table_checks import INVALID, refuse
from trizone.router.tables.warm_throughput import with_warmth

NOT_SUPPORTED: Final = (
    "GlobalTableProvisionedWriteCapacityAutoScalingSettingsUpdate",
    "GlobalTableGlobalSecondaryIndexSettingsUpdate",
)
NOT_SUPPORTED_THERE: Final = (
    "ReplicaProvisionedReadCapacityUnits",
    "ReplicaProvisionedReadCapacityAutoScalingSettingsUpdate",
    "ReplicaGlobalSecondaryIndexSettingsUpdate",
    "ReplicaTableClass",
)
CHANGES: Final = ("GlobalTableBillingMode", "GlobalTableProvisionedWriteCapacityUnits", "ReplicaSettingsUpdate")


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Change the settings that all replicas share. Per-replica settings are not supported."""
    name = body["GlobalTableName"]
    if not any(body.get(member) for member in (*CHANGES, *NOT_SUPPORTED)):
        raise validation(f"{INVALID}At least one setting of the global table must be specified")

    async def run() -> bytes:
        now = context.clock.wall()
        changed = await change_table(
            lambda: find_global_table(name, context, for_settings=True),
            lambda table: with_shared_changes(table, with_warmth(table, _changed(table, body, now)), now),
            context,
        )
        return orjson.dumps(describe_settings(changed))

    return Work(run)


def _changed(table: Table, body: dict[str, Any], now: float) -> Table:
    refuse(body, NOT_SUPPORTED)
    members = {region for region, _ in replication_group(table)}
    for update in body.get("ReplicaSettingsUpdate") or []:
        if update["RegionName"] not in members:
            raise ApiError(
                "ReplicaNotFoundException",
                f"Global table {table.name} has no replica in region {update['RegionName']}",
            )
        refuse(update, NOT_SUPPORTED_THERE)
    billing = body.get("GlobalTableBillingMode", table.billing)
    units = body.get("GlobalTableProvisionedWriteCapacityUnits")
    if billing == "PAY_PER_REQUEST":
        if units:
            raise validation(f"{INVALID}Write capacity units cannot be specified when BillingMode is PAY_PER_REQUEST")
        if table.billing == billing:
            return table
        switches = switches_with(now, table.on_demand_switches)
        return msgspec.structs.replace(
            table, billing=billing, on_demand_since=now, on_demand_switches=switches, throughput=Throughput()
        )
    if table.billing != billing and not units:
        raise validation(f"{INVALID}Write capacity units must be specified when BillingMode is PROVISIONED")
    if not units or units == table.throughput.write:
        return table
    throughput = changed_throughput(table.throughput, table.throughput.read or units, units, now)
    return msgspec.structs.replace(table, billing=billing, throughput=throughput)
