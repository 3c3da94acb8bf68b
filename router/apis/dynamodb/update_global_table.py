"""UpdateGlobalTable (version 2017.11.29)."""

from typing import Any

import orjson

from trizone.api.tables.replicas import is_replica, with_replica, without_replica
from trizone.api.tables.table_checks import INVALID
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.table import Table
from trizone.router.access.table_permissions import on_global_table
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.tables.global_tables import describe_global_table, find_global_table
from trizone.router.tables.table_changes import change_table


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Add or remove replicas. A region that is removed keeps its table."""
    name, updates = body["GlobalTableName"], body["ReplicaUpdates"]
    for update in updates:
        if len([action for action in ("Create", "Delete") if update.get(action) is not None]) != 1:
            raise validation(f"{INVALID}Exactly one of Create or Delete must be specified in each ReplicaUpdate")

    async def run() -> bytes:
        now = context.clock.wall()
        changed = await change_table(
            lambda: find_global_table(name, context), lambda table: _changed(table, updates, context, now), context
        )
        description = {**describe_global_table(changed, context.account_id), "GlobalTableStatus": "UPDATING"}
        return orjson.dumps({"GlobalTableDescription": description})

    return Work(run)


def _changed(table: Table, updates: list[dict[str, Any]], context: RequestContext, now: float) -> Table:
    for update in updates:
        if (wanted := update.get("Create")) is not None:
            region = wanted["RegionName"]
            if is_replica(table, region):
                raise ApiError(
                    "ReplicaAlreadyExistsException", f"Global table {table.name} has a replica in region {region}"
                )
            table = with_replica(table, region, context.region, context.catalog.regions, now)
        else:
            region = update["Delete"]["RegionName"]
            if not is_replica(table, region):
                raise ApiError(
                    "ReplicaNotFoundException", f"Global table {table.name} has no replica in region {region}"
                )
            # CUT_OFF ends the replication without deleting the region's table.
            table = without_replica(table, region, context.region, now, "CUT_OFF")
    return table


SPEC = OperationSpec(plan, on_global_table)
