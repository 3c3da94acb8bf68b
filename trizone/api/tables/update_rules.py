"""Checks which changes one UpdateTable request may combine, and how often the table class may change.

Messages and their order: as DynamoDB answered in October 2026, see DDB-TABLE-174, 224, 359, 382, 433 and 449 in the
findings of AWS's controller for Kubernetes (aws-controllers-k8s/dynamodb-controller, docs/api-quirks).
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from trizone.api.tables.table_checks import INVALID
from trizone.dynamo.definition.stored_times import is_recent
from trizone.dynamo.errors import ApiError, limit_exceeded, validation
from trizone.dynamo.table import Table

CLASS_CHANGES_WINDOW_S: Final = 30 * 86_400
INDEX_UPDATES: Final = ("GlobalSecondaryIndexUpdates", "VectorIndexUpdates")
CHANGES: Final = (
    "ProvisionedThroughput",
    "BillingMode",
    "StreamSpecification",
    *INDEX_UPDATES,
    "SSESpecification",
    "ReplicaUpdates",
    "DeletionProtectionEnabled",
    "OnDemandThroughput",
    "WarmThroughput",
    "TableClass",
)
NONE_IF_EMPTY: Final = (*INDEX_UPDATES, "ReplicaUpdates", "OnDemandThroughput", "WarmThroughput")
"""Members that ask for no change if they are empty."""

ALONE: Final = {
    "ReplicaUpdates": "Replica modification must be the only operation in the request",
    "SSESpecification": "Server-Side Encryption modification must be the only operation in the request",
    "TableClass": "TableClass modification must be the only operation in the request",
    "DeletionProtectionEnabled": "DeletionProtection modification must be the only operation in the request",
    "WarmThroughput": "WarmThroughput must be the only operation in the request",
}
"""Members that cannot be combined with any other. The error names the first."""


OCCUPYING: Final = ("BillingMode", "ProvisionedThroughput", "StreamSpecification", "TableClass", "ReplicaUpdates")
"""Changes during which DynamoDB shows the table as UPDATING (DDB-TABLE-410)."""


def check_changes(body: dict[str, Any]) -> None:
    """Refuse a request that changes nothing, or combines changes that need separate requests. Raises ApiError."""
    wanted = changes_in(body)
    if not wanted:
        raise validation(
            "At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, GlobalSecondaryIndexUpdates, "
            "SSESpecification, ReplicaUpdates, MultiAccountReplicaReady, ReplicaTransitRoleArn, "
            "MultiRegionConsistency, DeletionProtectionEnabled, OnDemandThroughput, WarmThroughput or TableClass is "
            "required"
        )
    for member in INDEX_UPDATES:
        if body.get(member) == []:
            raise _invalid(f"List of {member} is empty")
    if len(wanted) > 1:
        _check_together(wanted, body)
    _check_warmed_indexes(wanted, body)


def changes_in(body: Mapping[str, Any]) -> set[str]:
    """Return the members of `CHANGES` that the request has."""
    return {member for member in CHANGES if _asks(body, member)}


def creates_or_deletes(body: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the request's updates that create or delete an index, of either kind."""
    return [update for member in INDEX_UPDATES for update in body.get(member) or () if "Update" not in update]


def occupies_table(body: Mapping[str, Any]) -> bool:
    """Return whether the response shows the table as UPDATING. Other changes show only in the affected part."""
    return any(body.get(member) for member in OCCUPYING) or bool(creates_or_deletes(body))


def _asks(body: Mapping[str, Any], member: str) -> bool:
    value = body.get(member)
    return value is not None and (bool(value) or member not in NONE_IF_EMPTY)


def _check_together(wanted: set[str], body: dict[str, Any]) -> None:
    """Refuse a combination of changes that DynamoDB does not allow."""
    updates: list[dict[str, Any]] = body.get("GlobalSecondaryIndexUpdates") or []
    if wanted == {"GlobalSecondaryIndexUpdates", "WarmThroughput"}:
        for verb in ("Create", "Delete"):
            if any(verb in update for update in updates):
                raise _invalid(f"{verb} global secondary index cannot be specified when updating WarmThroughput")
        if all(_asks(update.get("Update") or {}, "WarmThroughput") for update in updates):
            return
    for member, text in ALONE.items():
        if member in wanted:
            raise _invalid(text)
    if "OnDemandThroughput" in wanted and wanted & {"StreamSpecification", *INDEX_UPDATES}:
        raise _invalid("OnDemandThroughput can only be combined with BillingMode in an UpdateTable request")
    units = "ProvisionedThroughput" in wanted or body.get("BillingMode") == "PROVISIONED"
    streams = "StreamSpecification" in wanted
    if units and streams:
        raise _invalid("You cannot modify stream status while updating table IOPS")
    if (units or streams) and creates_or_deletes(body):
        doing = "updating table IOPS" if units else "changing stream status"
        raise _invalid(f"You cannot create or delete index while {doing}")


def _check_warmed_indexes(wanted: set[str], body: dict[str, Any]) -> None:
    """Refuse an index's WarmThroughput beside another change of that index or of the table, except its own."""
    changes_table = bool(wanted - {"GlobalSecondaryIndexUpdates", "WarmThroughput"})
    for update in body.get("GlobalSecondaryIndexUpdates") or ():
        action = update.get("Update") or {}
        changes_index = _asks(action, "ProvisionedThroughput") or _asks(action, "OnDemandThroughput")
        if _asks(action, "WarmThroughput") and (changes_table or changes_index):
            raise _invalid(f"{ALONE['WarmThroughput']} for index {action['IndexName']}")


def _invalid(text: str) -> ApiError:
    return validation(f"{INVALID}{text}")


def with_class(table: Table, wanted: str, now: float) -> Table:
    """Return the table with this class, which may change twice in 30 days. Naming the current one does not count."""
    if wanted == (table.table_class or "STANDARD"):
        return msgspec.structs.replace(table, table_class=wanted)
    # This is the time of the change before the last, or 0. If it is in the window, a new change would be the third.
    if table.table_class_changed_before and is_recent(table.table_class_changed_before, now, CLASS_CHANGES_WINDOW_S):
        raise limit_exceeded("Subscriber limit exceeded: Updates to TableClass are limited to 2 times in 30 day(s).")
    return msgspec.structs.replace(
        table, table_class=wanted, table_class_changed=now, table_class_changed_before=table.table_class_changed
    )
