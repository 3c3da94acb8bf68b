"""UpdateTable.

`changed_table` computes the new definition without storing it, so stacks use it for their dry runs too. A request of a
CloudFormation stack has a `context.fixed_id`. A *strong* table is a global table with strong consistency, and only it
has a `journal`. `table.region` is the local region of a global table.
"""

from typing import Any

import msgspec
import orjson

from trizone.api.tables import table_checks as checks
from trizone.api.tables.encryption import changed_key
from trizone.api.tables.index_updates import being_updated, check_updates, with_updated_indexes
from trizone.api.tables.replicas import check_replica_updates, other_replicas_of, with_shared_changes
from trizone.api.tables.stream_definitions import changed_streams
from trizone.api.tables.table_checks import INVALID
from trizone.api.tables.table_description import describe
from trizone.api.tables.update_rules import changes_in, check_changes, with_class
from trizone.api.tables.warm_throughput import show_warming, with_requested_units, with_warm_throughput_kept
from trizone.dynamo.errors import validation
from trizone.dynamo.scaling import find_target, without_orphaned_targets
from trizone.dynamo.table import ScalingDimension, Table, Throughput
from trizone.dynamo.throughput_changes import changed_throughput, switches_with
from trizone.router.access.table_permissions import on_table_update
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.regions.replica_calls import check_unprotected
from trizone.router.regions.strong_reads import check_empty
from trizone.router.tables.strong import check_strong_request, creates_strong_table, regions_in, with_regions
from trizone.router.tables.table_changes import change_table
from trizone.router.tables.table_lookup import check_idle, find_table, show_key_state

NOT_SUPPORTED = ("GlobalTableSettingsReplicationMode", "DisassociationProtectionEnabled")


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate the request, compute the new definition, and have auto-admin store it."""
    check_strong_request(body, context.region)
    check_request(body)
    check_replica_updates(body.get("ReplicaUpdates") or [], context.region)

    async def run() -> bytes:
        # The table as the last run of `change` saw it; that runs again after a conflict.
        before: list[Table] = []
        if removed := regions_in(body, "ReplicaUpdates", "Delete"):
            await check_unprotected(body["TableName"], removed, context)
        if creates_strong_table(body):
            check_idle(table := await find_table(body["TableName"], context), "UPDATING")
            changed_table(table, body, context)  # its errors come first
            await check_empty(table, context)

        def change(table: Table) -> Table:
            before[:] = [table]
            if "SSESpecification" in body:
                context.catalog.check_key(table)
            return changed_table(table, body, context)

        changed = await change_table(lambda: find_table(body["TableName"], context), change, context)
        description = describe(
            being_updated(before[0], changed, body), context.region, context.account_id, context.clock.wall()
        )
        show_warming(description, changed, context.catalog.topology)
        show_key_state(description, changed, context)
        return orjson.dumps({"TableDescription": description})

    return Work(run)


def check_request(body: dict[str, Any]) -> None:
    """The checks that do not need the table. Raises ApiError."""
    checks.check_table_class(body.get("TableClass"))
    throughput = body.get("ProvisionedThroughput")
    if throughput and body.get("BillingMode") == "PAY_PER_REQUEST":
        raise validation(f"{INVALID}ProvisionedThroughput cannot be specified when BillingMode is PAY_PER_REQUEST")
    checks.check_throughput_bounds(throughput)
    checks.refuse(body, NOT_SUPPORTED)
    if not changes_in(body) and (alone := next((each for each in NOT_SUPPORTED if each in body), None)):
        raise checks.not_supported(alone)  # beside another change, `false` is harmless
    check_changes(body)
    check_updates(body)


def changed_table(table: Table, body: dict[str, Any], context: RequestContext) -> Table:
    """The table with the request applied. Raises ApiError."""
    now = context.clock.wall()
    before = table
    table = _with_billing(table, body, now)
    # The table is passed twice, because the same function also sets the units of one of a table's indexes.
    table = with_requested_units(table, table, body)
    table = with_warm_throughput_kept(before, with_updated_indexes(table, body, now))
    table = without_orphaned_targets(table)
    changes: dict[str, Any] = {}
    if table.billing == "PAY_PER_REQUEST":
        changes["read_overrides"] = {}
    # A region with its own read capacity keeps that override in step with the table's.
    elif table.region in table.read_overrides and "ProvisionedThroughput" in body:
        changes["read_overrides"] = table.read_overrides | {table.region: table.throughput.read}
    if "StreamSpecification" in body:
        replaces = bool(context.fixed_id and table.stream)  # only stacks, for which DynamoDB needs two requests
        if (
            other_replicas_of(table)
            and table.journal is None
            and (replaces or not body["StreamSpecification"]["StreamEnabled"])
        ):
            raise validation(f"{INVALID}Disabling Stream is not allowed for a Global Table replica.")
        changes["streams"] = changed_streams(table, body["StreamSpecification"], now, may_replace=replaces)
    if "DeletionProtectionEnabled" in body:
        changes["deletion_protection"] = body["DeletionProtectionEnabled"]
    if "TableClass" in body:
        table = with_class(table, body["TableClass"], now)
    if "SSESpecification" in body:
        changes["sse_key"] = changed_key(table.sse_key, body["SSESpecification"], context.region, context.account_id)
        if table.region in table.replica_keys:
            changes["replica_keys"] = table.replica_keys | {table.region: changes["sse_key"]}
    changed = msgspec.structs.replace(table, **changes)
    if not context.fixed_id:  # a stack's requests are Trizone's own, and follow another order than CloudFormation's
        _check_replica_rules(table, body)
    changed = with_regions(changed, body, context)
    return with_shared_changes(before, changed, now)


def _check_replica_rules(table: Table, body: dict[str, Any]) -> None:
    """Raise ApiError for replica updates that AWS refuses. The texts are from reports to Terraform's provider."""
    created, deleted = regions_in(body, "ReplicaUpdates", "Create"), regions_in(body, "ReplicaUpdates", "Delete")
    is_strong = table.journal is not None or creates_strong_table(body)
    if len(created) + len(deleted) > 1 and not is_strong:
        raise validation("Update table operation with more than one create or delete replica actions not allowed")
    if created and table.billing == "PROVISIONED":
        for index in ("", *(each.name for each in table.global_indexes)):
            target = find_target(table, ScalingDimension("Write", index))
            if target is None or target.policy is None:
                owner = "GSI" if index else "Table"
                raise validation(f"{owner} write capacity should either be Pay-Per-Request or AutoScaled.")


def _with_billing(table: Table, body: dict[str, Any], now: float) -> Table:
    """Return the table with the requested billing mode and provisioned units. An on-demand maximum of -1 is none."""
    billing, wanted = body.get("BillingMode", table.billing), body.get("ProvisionedThroughput")
    checks.check_on_demand_without_units(billing, wanted)
    if body.get("BillingMode") == "PROVISIONED" and not wanted:
        raise validation(f"{INVALID}ProvisionedThroughput must be specified when BillingMode is PROVISIONED")
    if billing == "PAY_PER_REQUEST":
        if table.billing == billing:
            return table
        return msgspec.structs.replace(
            table,
            billing=billing,
            on_demand_since=now,
            on_demand_switches=switches_with(now, table.on_demand_switches),
            throughput=Throughput(),
        )
    if not wanted:
        return table
    if table.billing != billing:
        throughput = Throughput(wanted["ReadCapacityUnits"], wanted["WriteCapacityUnits"])
        return msgspec.structs.replace(
            table, billing=billing, throughput=throughput, on_demand_read=-1, on_demand_write=-1
        )
    throughput = changed_throughput(table.throughput, wanted["ReadCapacityUnits"], wanted["WriteCapacityUnits"], now)
    return msgspec.structs.replace(table, throughput=throughput)


SPEC = OperationSpec(plan, on_table_update)
