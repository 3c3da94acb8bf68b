"""Describes a table as it is now, as a *definition*: the canonical form of its CloudFormation properties. Pure.

A table may differ from its stack's record, because somebody has changed it or because it is being adopted. A rollback
returns to this description, so it keeps what others have set.

The `known` definitions are the stack's own for this table, oldest first. They decide which indexes, replicas and tags
the stack manages.
"""

from collections.abc import Collection, Iterable
from typing import Any, Final

from trizone.api.scaling.settings import describe_configuration
from trizone.api.stacks.model import Definition
from trizone.api.stacks.table_definition import INDEXES, MODE, VECTORS, WITNESSES, tags_by_key, without_empty
from trizone.api.stacks.table_requests import scaled_dimension
from trizone.api.tables.replicas import is_replica
from trizone.dynamo.scaling import find_target
from trizone.dynamo.table import Attachments, Index, Table

_CAPACITY: Final = ("BillingMode", "ProvisionedThroughput", "OnDemandThroughput", INDEXES)
"""Properties that depend on each other, so that either all or none get their present values."""


def differing(definitions: list[Definition]) -> set[str]:
    """Return the names of the properties in which these definitions differ."""
    first = definitions[0]
    return {name for each in definitions for name in {*each, *first} if each.get(name) != first.get(name)}


def live_definition(table: Table, known: list[Definition], members: Collection[str]) -> Definition:
    """Return the first of the `known` definitions, with the table's present values for `members`.

    It has those indexes, replicas and tags of the known definitions that the table has, and no others.
    """
    if any(name in members for name in _CAPACITY):
        members = {*members, *_CAPACITY}
    live = known[0] | {name: value for name, value in _settings(table, known).items() if name in members}
    for kind, indexes in ((INDEXES, table.global_indexes), (VECTORS, table.vector_indexes)):
        defined = _merged(each.get(kind, {}) for each in known)
        live[kind] = {each.name: defined[each.name] for each in indexes if each.name in defined}
    for index in table.global_indexes:
        if INDEXES in members and index.name in live[INDEXES]:
            live[INDEXES][index.name] = without_empty(live[INDEXES][index.name] | _of_owner(table, index))
    replicas = _merged(each.get("Replicas", {}) for each in known)
    live["Replicas"] = {region: each for region, each in replicas.items() if is_replica(table, region)}
    live["AttributeDefinitions"] = _merged(each["AttributeDefinitions"] for each in known) | table.attribute_types
    if not live["Replicas"] or table.journal is None:  # only a strongly consistent table has a journal
        live |= {MODE: {}, WITNESSES: []}
    else:
        live |= {MODE: "STRONG", WITNESSES: [table.journal.witness] if table.journal.witness else []}
    return without_empty(live)


def _merged(parts: Iterable[dict[str, Any]]) -> dict[str, Any]:
    """Join dictionaries, of which the first wins."""
    return {name: value for part in reversed(list(parts)) for name, value in part.items()}


def _settings(table: Table, known: list[Definition]) -> Definition:
    """Return the properties that change in place. An empty value stands for one that is off."""
    keys = {key for each in known for key in each.get("Tags", ())}
    active = table.destination
    recovery = {"PointInTimeRecoveryEnabled": True, "RecoveryPeriodInDays": table.recovery_days}
    precision = {"ApproximateCreationDateTimePrecision": active.precision} if active and active.precision else {}
    return {
        **_of_owner(table, table),
        "BillingMode": table.billing,
        "DeletionProtectionEnabled": table.deletion_protection,
        "KinesisStreamSpecification": {"StreamArn": active.stream_arn, **precision} if active else {},
        "PointInTimeRecoverySpecification": recovery if table.recovery_days else {},
        "ResourcePolicy": _policy(table.resource_policy),
        "Scaling": _scaling(table, known),
        "SSESpecification": {"SSEEnabled": True, "KMSMasterKeyId": table.sse_key} if table.sse_key else {},
        "StreamSpecification": _stream(table, known),
        "TableClass": table.table_class or "STANDARD",
        "Tags": {key: value for key, value in table.tags.items() if key in keys},
        "TimeToLiveSpecification": {"Enabled": bool(table.ttl_attribute), "AttributeName": table.ttl_attribute},
    }


def _of_owner(table: Table, owner: Table | Index) -> Definition:
    """Return the properties that both a table and its global indexes have."""
    units = {"ReadCapacityUnits": owner.throughput.read, "WriteCapacityUnits": owner.throughput.write}
    ceilings = {"MaxReadRequestUnits": owner.on_demand_read, "MaxWriteRequestUnits": owner.on_demand_write}
    # An index is stored as a table of its own, whose id is `owner.table`.
    insights = table.insights.get(owner.table if isinstance(owner, Index) else owner.id)
    shown = {"Enabled": True, "Mode": insights.mode} if insights and insights.enabled else {}
    return {
        "ProvisionedThroughput": units if table.billing == "PROVISIONED" else {},
        "OnDemandThroughput": {name: value for name, value in ceilings.items() if value > 0},  # -1: no maximum
        "WarmThroughput": {},  # it never falls, so there is nothing to return to
        "ContributorInsightsSpecification": shown,
    }


def _scaling(table: Table, known: list[Definition]) -> Definition:
    """Return the present auto scaling settings, for those targets of the known definitions that still exist.

    A definition needs a policy for each target, so a target that has lost its policy keeps the known one.
    """
    found = {}
    for key, settings in _merged(each.get("Scaling", {}) for each in known).items():
        if (target := find_target(table, scaled_dimension(key))) is not None:
            policy = target.policy
            tracking = {"TargetTrackingScalingPolicyConfiguration": describe_configuration(policy)} if policy else {}
            found[key] = settings | {"MinCapacity": target.minimum, "MaxCapacity": target.maximum, **tracking}
    return found


def _stream(table: Table, known: list[Definition]) -> Definition:
    """Return the table's StreamSpecification, with only those tags that the known definitions name."""
    if table.stream is None:
        return {}
    attached = table.stream_attachments.get(table.stream.label, Attachments())
    keys = {key for each in known for key in tags_by_key(each.get("StreamSpecification", {}).get("Tags", []))}
    tags = [{"Key": key, "Value": value} for key, value in attached.tags.items() if key in keys]
    policy = _policy(attached.resource_policy)
    return without_empty({"StreamViewType": table.stream.view, "Tags": tags, "ResourcePolicy": policy})


def _policy(document: str) -> Definition:
    return {"PolicyDocument": document} if document else {}
