"""Lists the properties of each resource type, from CloudFormation's schemas, and checks templates against them. Pure.

A schema is a type, a list of one schema, or a dictionary of them in which "!" marks required members.
"""

import re
from typing import Any, Final

from trizone.api.stacks.model import PropertyError


class Unsupported(str):
    """The schema of a property that is refused, with the reason."""

    __slots__ = ()


_KEYS: Final = [{"AttributeName!": str, "KeyType!": str}]
_PROJECTION: Final = {"ProjectionType": str, "NonKeyAttributes": [str]}
_INDEX: Final = {"IndexName!": str, "KeySchema!": _KEYS, "Projection!": _PROJECTION}
_VECTOR_INDEX: Final = {
    "IndexName!": str,
    "VectorAttribute!": {"AttributeName!": str},
    "Dimensions!": int,
    "DistanceFunction!": str,
    "Projection!": _PROJECTION,
    "SearchSchema": [{"AttributeName!": str, "SearchSchemaElementType!": str}],
}
_TAGS: Final = [{"Key!": str, "Value!": str}]
_POLICY: Final = {"PolicyDocument!": object}
_INSIGHTS: Final = {"ContributorInsightsSpecification": {"Enabled!": bool, "Mode": str}}
_WARM: Final = {"WarmThroughput": {"ReadUnitsPerSecond": int, "WriteUnitsPerSecond": int}}
_CAPACITY: Final = {
    "ProvisionedThroughput": {"ReadCapacityUnits!": int, "WriteCapacityUnits!": int},
    "OnDemandThroughput": {"MaxReadRequestUnits": int, "MaxWriteRequestUnits": int},
    **_WARM,
}
_SHARED: Final = {
    "TableName": str,
    "KeySchema!": _KEYS,
    "AttributeDefinitions!": [{"AttributeName!": str, "AttributeType!": str}],
    "LocalSecondaryIndexes": [_INDEX],
    "VectorIndexes": [_VECTOR_INDEX],
    "BillingMode": str,
    "TimeToLiveSpecification": {"Enabled!": bool, "AttributeName": str},
}
_REGIONAL: Final = {
    **_INSIGHTS,
    "DeletionProtectionEnabled": bool,
    "KinesisStreamSpecification": {"StreamArn!": str, "ApproximateCreationDateTimePrecision": str},
    "PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": bool, "RecoveryPeriodInDays": int},
    "ResourcePolicy": _POLICY,
    "TableClass": str,
    "Tags": _TAGS,
}
_OF_STREAM: Final = {"ResourcePolicy": _POLICY, "Tags": _TAGS}
TABLE_PROPERTIES: Final = {
    **_SHARED,
    **_REGIONAL,
    **_CAPACITY,
    "GlobalSecondaryIndexes": [{**_INDEX, **_CAPACITY, **_INSIGHTS}],
    "StreamSpecification": {"StreamViewType!": str, **_OF_STREAM},
    "SSESpecification": {"SSEEnabled!": bool, "SSEType": str, "KMSMasterKeyId": str},
    "ImportSourceSpecification": Unsupported(
        "Deploy the table without it, and load the items with `trizone table import`."
    ),
}

_TRACKING: Final = {"TargetValue!": float, "DisableScaleIn": bool, "ScaleInCooldown": int, "ScaleOutCooldown": int}
_SCALING: Final = {
    "MinCapacity!": int,
    "MaxCapacity!": int,
    "SeedCapacity": int,
    "TargetTrackingScalingPolicyConfiguration!": _TRACKING,
}
_WRITES: Final = {
    "WriteProvisionedThroughputSettings": {"WriteCapacityAutoScalingSettings": _SCALING},
    "WriteOnDemandThroughputSettings": {"MaxWriteRequestUnits": int},
    **_WARM,
}
_READS: Final = {
    "ReadProvisionedThroughputSettings": {"ReadCapacityUnits": int, "ReadCapacityAutoScalingSettings": _SCALING},
    "ReadOnDemandThroughputSettings": {"MaxReadRequestUnits": int},
}
_NO_ACCOUNTS: Final = Unsupported("A cluster has one account.")
GLOBAL_TABLE_PROPERTIES: Final = {
    **_SHARED,
    **_WRITES,
    "GlobalSecondaryIndexes": [{**_INDEX, **_WRITES}],
    "StreamSpecification": {"StreamViewType!": str},
    "SSESpecification": {"SSEEnabled!": bool, "SSEType": str},
    "MultiRegionConsistency": str,
    "GlobalTableWitnesses": [{"Region!": str}],
    "GlobalTableSourceArn": _NO_ACCOUNTS,
    "Replicas!": [
        {
            "Region!": str,
            **_REGIONAL,
            **_READS,
            "GlobalSecondaryIndexes": [{"IndexName!": str, **_READS, **_INSIGHTS}],
            "ReplicaStreamSpecification": _OF_STREAM,
            "SSESpecification": {"KMSMasterKeyId!": str},
            "GlobalTableSettingsReplicationMode": _NO_ACCOUNTS,
        }
    ],
}
REPLICA_PROPERTIES: Final = {
    "TableName!": str,
    "Region!": str,
    "SkipReplicationCompletedWait": bool,
    "SkipReplicaDeletion": bool,
}

_DIMENSION: Final = {"ServiceNamespace": str, "ResourceId": str, "ScalableDimension": str}
TARGET_PROPERTIES: Final = {
    **{f"{name}!": str for name in _DIMENSION},
    "MinCapacity!": int,
    "MaxCapacity!": int,
    "RoleARN": str,
    "SuspendedState": dict.fromkeys(
        ("DynamicScalingInSuspended", "DynamicScalingOutSuspended", "ScheduledScalingSuspended"), bool
    ),
    "ScheduledActions": [
        {
            **dict.fromkeys(("ScheduledActionName!", "Schedule!", "Timezone", "StartTime", "EndTime"), str),
            "ScalableTargetAction": {"MinCapacity": int, "MaxCapacity": int},
        }
    ],
}
POLICY_PROPERTIES: Final = {
    **_DIMENSION,
    "PolicyName!": str,
    "PolicyType!": str,
    "ScalingTargetId": str,
    "TargetTrackingScalingPolicyConfiguration!": {
        **_TRACKING,
        "PredefinedMetricSpecification!": {"PredefinedMetricType!": str},
    },
}
MAPPING_PROPERTIES: Final = {
    **dict.fromkeys(("EventSourceArn!", "FunctionName!", "StartingPosition!"), str),
    **dict.fromkeys(("Enabled", "BisectBatchOnFunctionError"), bool),
    **dict.fromkeys(("BatchSize", "MaximumBatchingWindowInSeconds", "ParallelizationFactor"), int),
    **dict.fromkeys(("MaximumRetryAttempts", "MaximumRecordAgeInSeconds", "TumblingWindowInSeconds"), int),
    "FilterCriteria": {"Filters": [{"Pattern!": str}]},
    "FunctionResponseTypes": [str],
    "DestinationConfig": {"OnFailure": {"Destination": str}},
    "Tags": _TAGS,
    "MetricsConfig": {"Metrics": [str]},
    "KmsKeyArn": Unsupported("Trizone does not encrypt filters."),
}

_KINDS: Final = {str: "a string", int: "a whole number", float: "a number", bool: "true or false"}


def conform(schema: Any, value: Any, *path: str | int) -> Any:
    """Return the value converted to the schema's types, without members that are empty lists or structures.

    Raises PropertyError, which locates the error by `path`, the keys and indexes that lead to the value.
    """
    if isinstance(schema, Unsupported):
        raise PropertyError(f"Trizone does not support {path[-1]}. {schema}", *path)
    if isinstance(schema, dict):
        return _structure(schema, value, path)
    if isinstance(schema, list):
        if not isinstance(value, list):
            raise _wrong("a list", path)
        return [conform(schema[0], each, *path, index) for index, each in enumerate(value)]
    return value if schema is object else _scalar(schema, value, path)


def _structure(schema: dict[str, Any], value: object, path: tuple[str | int, ...]) -> dict[str, Any]:
    """Convert each member of a mapping, and refuse unknown members and missing required ones."""
    if not isinstance(value, dict):
        raise _wrong("a mapping", path)
    members = {name.rstrip("!"): each for name, each in schema.items()}
    found: dict[str, Any] = {}
    for name, given in value.items():
        if name not in members:
            raise PropertyError(f"Encountered unsupported property {name}", *path, name)
        if given is None:
            continue
        content = conform(members[name], given, *path, name)
        if content not in ([], {}):
            found[name] = content
    if "Projection" in value:  # required, but it may be empty
        found.setdefault("Projection", {})
    for name in schema:
        if name.endswith("!") and name[:-1] not in found:
            raise PropertyError(f"Property {name[:-1]} cannot be empty.", *path)
    return found


def _scalar(kind: type, value: object, path: tuple[str | int, ...]) -> object:
    """Convert a scalar to `kind`. Templates may give numbers and booleans as strings, and the reverse."""
    if isinstance(value, str | int | float):
        text = str(value).lower() if isinstance(value, bool) else str(value)
        if kind is str:
            return text
        if kind is bool and text.lower() in ("true", "false"):
            return text.lower() == "true"
        if kind is int and re.fullmatch(r"-?[0-9]{1,18}(\.0*)?", text):
            return int(text.partition(".")[0])
        if kind is float and re.fullmatch(r"-?[0-9]{1,18}(\.[0-9]*)?", text):
            return float(text)
    raise _wrong(_KINDS[kind], path)


def _wrong(wanted: str, path: tuple[str | int, ...]) -> PropertyError:
    return PropertyError(f"Value of property {'.'.join(map(str, path)) or 'Properties'} must be {wanted}.", *path)
