"""Finds a global table and describes its auto scaling, for Describe- and UpdateTableReplicaAutoScaling.

Read capacity scales in each region by itself, while all replicas share the settings for write capacity. The ids
`DDB-TABLE-…` name recorded behaviour of DynamoDB (docs/developing/fidelity.md).
"""

from typing import Any

from trizone.api.scaling.names import role_arn
from trizone.api.scaling.settings import CONFIGURATION, describe_configuration
from trizone.api.tables.replicas import other_replicas_of
from trizone.dynamo.errors import ApiError
from trizone.dynamo.scaling import find_target
from trizone.dynamo.table import ScalingDimension, Table
from trizone.router.core.context import RequestContext
from trizone.router.tables.global_tables import replication_group
from trizone.router.tables.table_lookup import own_table_name


async def find_replicated_table(name: str, context: RequestContext) -> Table:
    """Return the table of this name or ARN. Raises `ResourceNotFoundException`, also if it has no other replica."""
    name = own_table_name(name, context.region, context.account_id)
    await context.catalog.refresh()
    table = context.catalog.topology.table_named(name)
    if table is None or not other_replicas_of(table):
        raise ApiError("ResourceNotFoundException", f"Global table with name: '{name}' does not exist.")
    return table


def describe_auto_scaling(table: Table, account_id: str) -> dict[str, Any]:
    """Return the response with the TableAutoScalingDescription."""

    def capacities(prefix: str, index: str, region: str) -> dict[str, Any]:
        """Return the read and write settings of an index, or of the table if `index` is empty."""
        return {
            f"{prefix}{each.direction}CapacityAutoScalingSettings": _settings(table, each, account_id)
            for each in (ScalingDimension("Read", index, region), ScalingDimension("Write", index))
        }

    replicas = [
        {
            "RegionName": region,
            "ReplicaStatus": status,
            **capacities("ReplicaProvisioned", "", region),
            "GlobalSecondaryIndexes": [
                {"IndexName": index.name, "IndexStatus": index.status, **capacities("Provisioned", index.name, region)}
                for index in table.global_indexes
                if index.status != "CREATING"
            ],
        }
        for region, status in replication_group(table)
    ]
    description = {"TableName": table.name, "TableStatus": table.status, "Replicas": replicas}
    return {"TableAutoScalingDescription": description}


def _settings(table: Table, dimension: ScalingDimension, account_id: str) -> dict[str, Any]:
    """Describe the auto scaling of one read or write capacity.

    A target without a policy, or of an on-demand table, counts as disabled (DDB-TABLE-195 and 317).
    """
    target = find_target(table, dimension)
    if target is None or target.policy is None:
        return {"AutoScalingDisabled": True, "ScalingPolicies": []}
    settings: dict[str, Any] = {"MinimumUnits": target.minimum, "MaximumUnits": target.maximum}
    if table.billing != "PROVISIONED":
        settings["AutoScalingDisabled"] = True
    settings["AutoScalingRoleArn"] = role_arn(account_id)
    policy = {"PolicyName": target.policy.name, CONFIGURATION: describe_configuration(target.policy)}
    settings["ScalingPolicies"] = [policy]
    return settings
