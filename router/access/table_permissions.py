"""The permissions of operations that create, change and delete tables: on tags, replicas and KMS keys too.

Sources: that of `permissions`, and DynamoDB's guides to IAM with global tables and to requesting an import.

Each `on_*` function yields the permissions of a request, for `authorization.py` to check. `exists=False` marks a table
that the request creates.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from trizone.api.arns import Arns
from trizone.api.scaling import names
from trizone.api.table_names import table_name
from trizone.api.tables.replicas import other_replicas_of
from trizone.dynamo.table import ScalingDimension
from trizone.router.access.key_permissions import on_key
from trizone.router.access.permissions import on_objects, on_table, request_tags
from trizone.router.core.access_request import AccessRequest, given

ITEM_ACTIONS: Final = ("Scan", "Query", "GetItem", "PutItem", "UpdateItem", "DeleteItem", "BatchWriteItem")
REPLICA_ACTIONS: Final = {
    "Create": ("CreateTable", "CreateTableReplica", *ITEM_ACTIONS),
    "Delete": ("DeleteTable", "DeleteTableReplica"),
}
WITNESS_ACTIONS: Final = {"Create": ("CreateGlobalTableWitness",), "Delete": ("DeleteGlobalTableWitness",)}


def on_new_table(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Yield the permissions to create a table, and to give it the requested tags, policy and key."""
    name = body["TableName"]
    wanted = [operation]
    wanted += ["TagResource"] if body.get("Tags") else []
    wanted += ["PutResourcePolicy"] if body.get("ResourcePolicy") else []
    for action in wanted:
        yield AccessRequest(f"dynamodb:{action}", arns.table(name), table_name(name), request_tags(body), exists=False)
    yield from on_key(body.get("SSESpecification"), arns)


def on_table_update(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The table, the replicas and witnesses that the request names, and the keys that it chooses."""
    name = body["TableName"]
    yield from on_table(operation, body, arns)
    yield from _on_regions(name, body.get("GlobalTableWitnessUpdates"), WITNESS_ACTIONS, arns)
    yield from _on_regions(name, body.get("ReplicaUpdates"), REPLICA_ACTIONS, arns)
    for update in body.get("ReplicaUpdates") or ():
        if changed := update.get("Update"):
            yield _in_region(changed["RegionName"], operation, name, arns)
        if replica := changed or update.get("Create"):
            yield from on_key(replica, Arns(replica["RegionName"], arns.account_id))
    yield from on_key(body.get("SSESpecification"), arns)


def on_table_deletion(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Yield the permission to delete the table, and that to delete a replica if it is a global table."""
    (access,) = on_table(operation, body, arns)
    yield access
    if _other_regions(access.table, arns):
        yield access._replace(action="dynamodb:DeleteTableReplica")


def on_all_replicas(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The table and its replicas, for a setting that they share."""
    yield from on_table(operation, body, arns)
    for region in _other_regions(body["TableName"], arns):
        yield _in_region(region, operation, body["TableName"], arns)


def on_global_table(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The table, the global table of version 2017.11.29, and the replicas that the request adds or removes."""
    name = body["GlobalTableName"]
    yield from on_table(operation, body, arns)
    arn = f"arn:aws:dynamodb::{arns.account_id}:global-table/{table_name(name)}"
    yield AccessRequest(f"dynamodb:{operation}", arn)
    group = [each for each in body.get("ReplicationGroup", ()) if each.get("RegionName", arns.region) != arns.region]
    updates = [*({"Create": each} for each in group), *body.get("ReplicaUpdates", ())]
    yield from _on_regions(name, updates, REPLICA_ACTIONS, arns)
    if not operation.startswith("Describe"):
        named = [replica["RegionName"] for update in updates for replica in update.values()]
        for region in dict.fromkeys((*named, *_other_regions(name, arns))):
            yield _in_region(region, operation, name, arns)


def on_scaling_changes(
    name: str, changes: Iterable[tuple[ScalingDimension, Mapping[str, Any]]], arns: Arns
) -> Iterator[AccessRequest]:
    """The actions of Application Auto Scaling that have the same effect, in each region where it arises."""
    for dimension, update in changes:
        actions = ("RegisterScalableTarget", "PutScalingPolicy")
        if update.get("AutoScalingDisabled"):
            actions = ("DeregisterScalableTarget", "DeleteScalingPolicy")
        table, kind = arns.table_named(name), names.dimension_name(dimension)
        tags = next((each.tags for each in (table.scaling if table else ()) if each.dimension == dimension), {})
        details = given(names.condition_values(names.NAMESPACE, kind))
        # A read capacity belongs to one region. A write capacity names none, because all regions share it.
        for region in [dimension.region] if dimension.region else [arns.region, *_other_regions(name, arns)]:
            arn = names.target_arn(region, arns.account_id, names.resource_id(table_name(name), dimension), kind)
            for action in actions:
                yield AccessRequest(names.PREFIX + action, arn, "", details, tags=tags, region=region)


def on_import(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The new table, the objects to list and read, and the table's key."""
    parameters, source = body["TableCreationParameters"], body["S3BucketSource"]
    name = parameters["TableName"]
    yield AccessRequest(f"dynamodb:{operation}", arns.table(name), table_name(name), exists=False)
    yield on_objects("GetObject", source, prefix := source.get("S3KeyPrefix", ""))
    bucket = f"arn:aws:s3:::{source['S3Bucket']}"
    yield AccessRequest("s3:ListBucket", bucket, details=given({"s3:prefix": prefix}))
    yield from on_key(parameters.get("SSESpecification"), arns)


def on_restore(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Yield the permissions on a restore's source, target and key.

    Like DynamoDB, a restore also needs permission to read and write the new table.
    """
    action, target = f"dynamodb:{operation}", body["TargetTableName"]
    if operation == "RestoreTableFromBackup":
        yield AccessRequest(action, body["BackupArn"])
    for name in filter(None, (body.get("SourceTableArn"), body.get("SourceTableName"))):
        # A source in another region keeps its own ARN, and no local table's policy applies to it.
        if name.startswith("arn:") and name.split(":")[3:4] != [arns.region]:
            yield AccessRequest(action, f"{name.partition(':table/')[0]}:table/{table_name(name)}")
        else:
            yield AccessRequest(action, arns.table(name), table_name(name))
    for each in ITEM_ACTIONS:
        yield AccessRequest(f"dynamodb:{each}", arns.table(target), target, exists=False)
    yield AccessRequest(action, arns.table(target), target, exists=False)
    yield from on_key(body.get("SSESpecificationOverride"), arns)


# --- other regions ---


def _other_regions(name: str, arns: Arns) -> list[str]:
    table = arns.table_named(name)
    return [replica.region for replica in other_replicas_of(table)] if table else []


def _on_regions(
    name: str, updates: Iterable[Mapping[str, Any]] | None, actions: Mapping[str, tuple[str, ...]], arns: Arns
) -> Iterator[AccessRequest]:
    """Yield the `actions` for each "Create" or "Delete" in `updates`. A new replica has no tags yet."""
    for update in updates or ():
        for member in (each for each in actions if update.get(each)):
            for action in actions[member]:
                access = _in_region(update[member]["RegionName"], action, name, arns)
                yield access._replace(tags={}) if member == "Create" else access


def _in_region(region: str, action: str, name: str, arns: Arns) -> AccessRequest:
    """Return the action on the table's ARN in another region. The local tags stand in for those that it has there."""
    table, arn = arns.table_named(name), Arns(region, arns.account_id).table(name)
    return AccessRequest(f"dynamodb:{action}", arn, tags=table.tags if table else {}, region=region)
