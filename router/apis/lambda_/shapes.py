"""The members of requests: those of Lambda's service model that apply to DynamoDB streams, and Trizone's `Local`."""

from typing import Any, Final

from trizone.dynamo.errors import invalid_parameter


def _structure(*members: str, required: tuple[str, ...] = ()) -> dict[str, Any]:
    """Each of `members` has the shape of its own name."""
    return {"type": "structure", "required": required, "members": {name: name for name in members}}


def _integer(low: int, high: int) -> dict[str, Any]:
    return {"type": "integer", "min": low, "max": high}


_OPTIONS: Final = (
    *("FunctionName", "Enabled", "BatchSize", "MaximumBatchingWindowInSeconds", "ParallelizationFactor"),
    *("MaximumRetryAttempts", "MaximumRecordAgeInSeconds", "BisectBatchOnFunctionError", "TumblingWindowInSeconds"),
    *("FilterCriteria", "FunctionResponseTypes", "DestinationConfig"),
)
_INPUTS: Final = {
    "CreateEventSourceMapping": _structure(
        *_OPTIONS, "EventSourceArn", "StartingPosition", "Tags", "Local", required=("FunctionName",)
    ),
    "ListEventSourceMappings": _structure("EventSourceArn", "FunctionName", "Marker", "MaxItems"),
    "GetEventSourceMapping": _structure("UUID"),
    "UpdateEventSourceMapping": _structure("UUID", *_OPTIONS),
    "DeleteEventSourceMapping": _structure("UUID"),
    "GetEventSourceMappingStatus": _structure("UUID"),
    "ListEventSourceMappingFailures": _structure("UUID", "Marker", "MaxItems"),
    "ListTags": _structure("Resource"),
    "TagResource": _structure("Resource", "Tags", required=("Tags",)),
    "UntagResource": _structure("Resource", "TagKeys", required=("TagKeys",)),
}
SHAPES: Final[dict[str, dict[str, Any]]] = {
    **_INPUTS,
    "BatchSize": _integer(1, 10_000),
    "BisectBatchOnFunctionError": {"type": "boolean"},
    "Destination": {"type": "string", "max": 350},
    "DestinationConfig": _structure("OnFailure"),
    "Enabled": {"type": "boolean"},
    "EventSourceArn": {"type": "string", "max": 10_000},
    "Filter": _structure("Pattern", required=("Pattern",)),
    "FilterCriteria": _structure("Filters"),
    "Filters": {"type": "list", "member": "Filter"},
    "FunctionName": {"type": "string", "min": 1, "max": 256},
    "FunctionResponseType": {"type": "string", "enum": ["ReportBatchItemFailures"]},
    "FunctionResponseTypes": {"type": "list", "member": "FunctionResponseType", "max": 1},
    "Local": {"type": "boolean"},
    "Marker": {"type": "string", "max": 256},
    "MaxItems": _integer(1, 10_000),
    "MaximumBatchingWindowInSeconds": _integer(0, 300),
    "MaximumRecordAgeInSeconds": _integer(-1, 604_800),
    "MaximumRetryAttempts": _integer(-1, 10_000),
    "OnFailure": _structure("Destination"),
    "ParallelizationFactor": _integer(1, 10),
    "Pattern": {"type": "string", "max": 4_096},
    "Resource": {"type": "string", "min": 1, "max": 10_000},
    "StartingPosition": {"type": "string", "enum": ["TRIM_HORIZON", "LATEST", "AT_TIMESTAMP"]},
    "TagKeys": {"type": "list", "member": "Text"},
    "Tags": {"type": "map", "key": "Text", "value": "Text"},
    "Text": {"type": "string"},
    "TumblingWindowInSeconds": _integer(0, 900),
    "UUID": {"type": "string", "min": 36, "max": 36},
}
SERVICE: Final = {"operations": {name: name for name in _INPUTS}, "shapes": SHAPES}

_OF_OTHER_SOURCES: Final = (
    *("AmazonManagedKafkaEventSourceConfig", "DocumentDBEventSourceConfig", "LoggingConfig", "OnSuccess"),
    *("ProvisionedPollerConfig", "Queues", "ScalingConfig", "SelfManagedEventSource"),
    *("SelfManagedKafkaEventSourceConfig", "SourceAccessConfigurations", "StartingPositionTimestamp", "Topics"),
)
REFUSED: Final = {
    **dict.fromkeys(_OF_OTHER_SOURCES, "It does not apply to DynamoDB streams."),
    "KMSKeyArn": "Trizone does not encrypt filters.",
    "MetricsConfig": "Trizone has no CloudWatch; its own metrics are always on.",
}
"""Lambda's other members, and why each is refused."""


def check_members(shape: str, value: object) -> None:
    """Raise ApiError if `value` has a member, at any depth, that Trizone would otherwise silently ignore.

    `shape` is the name of its entry in `SHAPES`. Types are checked later.
    """
    entry = SHAPES[shape]
    if "member" in entry and isinstance(value, list):
        for each in value:
            check_members(entry["member"], each)
    elif "members" in entry and isinstance(value, dict):
        for name, content in value.items():
            if name in entry["members"]:
                check_members(name, content)
            elif content is not None and not (name in REFUSED and _turns_off(content)):
                reason = REFUSED.get(name, f"{shape} has no such member in Trizone.")
                raise invalid_parameter(f"Unsupported {name[:100]} parameter. {reason}")


def _turns_off(value: object) -> bool:
    """Return whether an option is empty. Terraform sends empty values for the options that it removes."""
    return all(each in (None, "", [], {}) for each in (value.values() if isinstance(value, dict) else [value]))
