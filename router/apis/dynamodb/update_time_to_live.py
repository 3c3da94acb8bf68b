"""UpdateTimeToLive."""

from typing import Any

import msgspec

from trizone.api.tables.replicas import with_shared_changes
from trizone.dynamo.definition.stored_times import is_recent
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Table
from trizone.router.access.table_permissions import on_all_replicas
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.tables.strong import NO_TIME_TO_LIVE
from trizone.router.tables.table_changes import change_table
from trizone.router.tables.table_lookup import find_unlocked_table

CHANGE_SECONDS_MIN = 1_860
"""Between two changes of a table's time to live. The guide says an hour; DynamoDB was seen to wait for 1,812 to 1,872 s
(DDB-TABLE-143)."""


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Set or clear the time-to-live attribute."""
    wanted = body["TimeToLiveSpecification"]
    now = context.clock.wall()
    await change_table(
        lambda: find_unlocked_table(body["TableName"], context),
        lambda table: with_shared_changes(table, changed_table(table, wanted, now), now),
        context,
    )
    shown = {"Enabled": wanted["Enabled"], "AttributeName": wanted["AttributeName"]}
    return {"TimeToLiveSpecification": shown}


def changed_table(table: Table, wanted: dict[str, Any], now: float) -> Table:
    """The table with another time to live; `now` in seconds since the epoch. Raises ApiError, in DynamoDB's words."""
    enabled, attribute, current = wanted["Enabled"], wanted["AttributeName"], table.ttl_attribute
    # Only a strongly consistent global table has a journal.
    if enabled and table.journal is not None:
        raise validation(NO_TIME_TO_LIVE)
    if not enabled and not current:
        raise validation("TimeToLive is already disabled")
    if current and attribute != current:
        raise validation(f"TimeToLive is active on a different AttributeName: current AttributeName is {current}")
    if enabled and current:
        raise validation("TimeToLive is already enabled")
    if table.ttl_changed and is_recent(table.ttl_changed, now, CHANGE_SECONDS_MIN):
        raise validation("Time to live has been modified multiple times within a fixed interval")
    return msgspec.structs.replace(table, ttl_attribute=attribute if enabled else "", ttl_changed=now)


SPEC = OperationSpec(deferred(handle), on_all_replicas)
