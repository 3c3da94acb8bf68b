"""UpdateTableReplicaAutoScaling. Write settings hold in all regions, read settings in one.

A *dimension* is the read or write capacity of the table (index "") or of a global index. Its *target* has the bounds
and the policy by which it scales.
"""

from collections.abc import Iterator
from typing import Any, Final

from trizone.api.arns import Arns
from trizone.api.scaling.names import ROLE, metric_name, resource_id
from trizone.api.scaling.settings import CONFIGURATION, bounded_target, with_policy
from trizone.api.tables.replicas import is_replica, with_shared_changes
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.scaling import capacity_owner, with_target
from trizone.dynamo.table import ScalableTarget, ScalingDimension, Table
from trizone.router.access.permissions import on_table
from trizone.router.access.table_permissions import on_scaling_changes
from trizone.router.core.access_request import AccessRequest
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.regions.replica_scaling import describe_auto_scaling, find_replicated_table
from trizone.router.tables.table_changes import change_table

REQUIRED: Final = ("MaximumUnits", "ScalingPolicyUpdate", "MinimumUnits")
_WRITE: Final = "ProvisionedWriteCapacityAutoScalingUpdate"
_READ: Final = "ProvisionedReadCapacityAutoScalingUpdate"


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Apply all updates in one change of the table."""

    def change(table: Table) -> Table:
        updates = [(dimension, update) for dimension, update in _updates(body) if update is not None]
        if not updates:
            raise _failure("ValidationException", table, "At least one auto scaling update is required.")
        changed, now = table, context.clock.wall()
        for dimension, update in updates:
            _check_role(update, context)
            changed = with_target(changed, dimension, _target(changed, dimension, update, now))
        return with_shared_changes(table, changed, now)

    table = await change_table(lambda: find_replicated_table(body["TableName"], context), change, context)
    return describe_auto_scaling(table, context.account_id)


def _updates(body: dict[str, Any]) -> Iterator[tuple[ScalingDimension, dict[str, Any] | None]]:
    """Yield each dimension that the request could change, with its update or None."""
    yield ScalingDimension("Write"), body.get(_WRITE)
    for index in body.get("GlobalSecondaryIndexUpdates", ()):
        yield ScalingDimension("Write", _index_name(index)), index.get(_WRITE)
    for replica in body.get("ReplicaUpdates", ()):
        yield ScalingDimension("Read", "", replica["RegionName"]), replica.get(f"Replica{_READ}")
        for index in replica.get("ReplicaGlobalSecondaryIndexUpdates", ()):
            yield ScalingDimension("Read", _index_name(index), replica["RegionName"]), index.get(_READ)


def _permissions(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    yield from on_table(operation, body, arns)
    changes = [(dimension, update) for dimension, update in _updates(body) if update is not None]
    yield from on_scaling_changes(body["TableName"], changes, arns)


def _index_name(update: dict[str, Any]) -> str:
    if "IndexName" not in update:
        raise validation("An update of a global secondary index requires its IndexName")
    return str(update["IndexName"])


def _check_role(update: dict[str, Any], context: RequestContext) -> None:
    """Refuse an AutoScalingRoleArn other than the service-linked role.

    DynamoDB registers the target under its replication role, which may pass only the service-linked role.
    """
    role = update.get("AutoScalingRoleArn")
    if role is None or role.endswith(f"/{ROLE}") or update.get("AutoScalingDisabled"):
        return
    caller = f"arn:aws:sts::{context.account_id}:assumed-role/AWSServiceRoleForDynamoDBReplication/trizone"
    raise validation(
        f"User: {caller} is not authorized to perform: iam:PassRole on resource: {role} because no identity-based "
        "policy allows the iam:PassRole action (Service: AWSApplicationAutoScaling; Status Code: 400; "
        f"Error Code: AccessDeniedException; Request ID: {context.request_id}; Proxy: null)"
    )


def _target(table: Table, dimension: ScalingDimension, update: dict[str, Any], now: float) -> ScalableTarget | None:
    """Return the dimension's new target, or None if its auto scaling is to be disabled. Raises ApiError."""
    if dimension.direction == "Read" and not is_replica(table, dimension.region):
        raise _failure("ResourceNotFoundException", table, f"There is no replica in region '{dimension.region}'.")
    if capacity_owner(table, dimension.index) is None:
        raise _failure("ResourceNotFoundException", table, f"There is no global secondary index '{dimension.index}'.")
    if update.get("AutoScalingDisabled"):
        return None
    if missing := ", ".join(f"'{member}'" for member in REQUIRED if member not in update):
        reason = f"Parameters {missing} are required unless auto scaling is being disabled."
        raise _failure("ValidationException", table, reason)
    target = bounded_target(table, dimension, update["MinimumUnits"], update["MaximumUnits"], now)
    policy = update["ScalingPolicyUpdate"]
    name = policy.get("PolicyName") or f"{metric_name(dimension)}:{resource_id(table.name, dimension)}"
    return with_policy(target, name, policy[CONFIGURATION], now)


def _failure(error_type: str, table: Table, reason: str) -> ApiError:
    return ApiError(error_type, f"Failed to update settings for global table with name: ‘{table.name}’: {reason}")


SPEC = OperationSpec(deferred(handle), _permissions)
