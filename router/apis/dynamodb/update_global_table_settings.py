"""UpdateGlobalTableSettings (version 2017.11.29): billing and write capacity, which all replicas share."""

from typing import Any, Final

import orjson

from trizone.api.tables.index_updates import check_updates
from trizone.api.tables.table_checks import INVALID, check_throughput_bounds, refuse
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.table import Table, Throughput
from trizone.router.access.table_permissions import on_global_table
from trizone.router.apis.dynamodb.update_table import changed_table
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.tables.global_tables import describe_settings, find_global_table, replication_group
from trizone.router.tables.table_changes import change_table

NOT_SUPPORTED: Final = ("GlobalTableProvisionedWriteCapacityAutoScalingSettingsUpdate",)
NOT_SUPPORTED_FOR_INDEX: Final = ("ProvisionedWriteCapacityAutoScalingSettingsUpdate",)
NOT_SUPPORTED_THERE: Final = (
    "ReplicaProvisionedReadCapacityUnits",
    "ReplicaProvisionedReadCapacityAutoScalingSettingsUpdate",
    "ReplicaGlobalSecondaryIndexSettingsUpdate",
    "ReplicaTableClass",
)
CHANGES: Final = (
    "GlobalTableBillingMode",
    "GlobalTableProvisionedWriteCapacityUnits",
    "GlobalTableGlobalSecondaryIndexSettingsUpdate",
    "ReplicaSettingsUpdate",
)


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Change the settings that all replicas share. Per-replica settings are not supported."""
    name = body["GlobalTableName"]
    if not any(body.get(member) for member in (*CHANGES, *NOT_SUPPORTED)):
        raise validation(f"{INVALID}At least one setting of the global table must be specified")

    async def run() -> bytes:
        changed = await change_table(
            lambda: find_global_table(name, context, for_settings=True),
            lambda table: changed_table(table, _as_update_table(table, body), context),
            context,
        )
        return orjson.dumps(describe_settings(changed))

    return Work(run)


def _as_update_table(table: Table, body: dict[str, Any]) -> dict[str, Any]:
    """The UpdateTable request with the same effect. Raises ApiError."""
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
    indexes = _index_updates(table, body.get("GlobalTableGlobalSecondaryIndexSettingsUpdate") or [])
    if billing == "PAY_PER_REQUEST" and (units or indexes):
        raise validation(f"{INVALID}Write capacity units cannot be specified when BillingMode is PAY_PER_REQUEST")
    request: dict[str, Any] = {"GlobalSecondaryIndexUpdates": indexes}
    if billing != table.billing:
        if billing == "PROVISIONED" and not units:
            raise validation(f"{INVALID}Write capacity units must be specified when BillingMode is PROVISIONED")
        request["BillingMode"] = billing
    return request | _write_capacity(table.throughput, units)


def _index_updates(table: Table, settings: list[dict[str, Any]]) -> list[dict[str, Any]]:
    check_updates({"GlobalSecondaryIndexUpdates": [{"Update": setting} for setting in settings]})
    current = {index.name: index.throughput for index in table.global_indexes}
    updates = []
    for setting in settings:
        name = setting["IndexName"]
        if name not in current:
            raise ApiError("IndexNotFoundException", f"Global table {table.name} has no global secondary index {name}")
        refuse(setting, NOT_SUPPORTED_FOR_INDEX)
        if capacity := _write_capacity(current[name], setting.get("ProvisionedWriteCapacityUnits")):
            updates.append({"Update": {"IndexName": name, **capacity}})
    return updates


def _write_capacity(current: Throughput, units: int | None) -> dict[str, Any]:
    """The ProvisionedThroughput member, if the units change. After on-demand billing, reads get the same units."""
    if not units or units == current.write:
        return {}
    throughput = {"ReadCapacityUnits": current.read or units, "WriteCapacityUnits": units}
    check_throughput_bounds(throughput)
    return {"ProvisionedThroughput": throughput}


SPEC = OperationSpec(plan, on_global_table)
