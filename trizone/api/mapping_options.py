"""Converts between the JSON of Lambda's API and a stored `EventSourceMapping`.

An event source mapping delivers the records of a table's stream to a function. Requests have already been validated
against the service model; the checks here are those that the model cannot express. They all raise ApiError.
"""

import re
from typing import Any, Final

from msgspec.structs import replace

from trizone.api.arns import Arns, parse_stream_arn
from trizone.api.tables import tags
from trizone.dynamo.errors import ApiError, invalid_parameter, resource_not_found
from trizone.dynamo.triggers.filters import PatternError, compile_filters
from trizone.dynamo.triggers.mappings import UNLIMITED, EventSourceMapping

type Body = dict[str, Any]

FILTERS_MAX: Final = 10
"""Lambda's quota is 5, and 10 on request."""
RECORD_AGE_MIN_S: Final = 60
_UUID_LENGTH: Final = 36

_FIELDS: Final = {
    "BatchSize": "batch_size",
    "MaximumBatchingWindowInSeconds": "batching_window_s",
    "ParallelizationFactor": "parallelization",
    "MaximumRetryAttempts": "retries_max",
    "MaximumRecordAgeInSeconds": "record_age_max_s",
    "BisectBatchOnFunctionError": "bisect",
    "TumblingWindowInSeconds": "tumbling_window_s",
}
"""The field of `EventSourceMapping` for each JSON member that needs no conversion."""
_FUNCTION = re.compile(
    r"(?:arn:aws:lambda:)?(?:(?P<region>[a-z][a-z0-9-]*):(?=\d{12}:|function:.))?(?:(?P<account>\d{12}):)?"
    r"(?:function:)?(?P<name>[\w-][\w.-]*(?::(?:\$LATEST(?:\.PUBLISHED)?|[\w-]+))?)",
    re.ASCII,
)
_DESTINATION = re.compile(r"arn:aws[\w-]*:(sqs|sns|s3):[!-~]+|kafka://[\w.-]+", re.ASCII)
_NOT_SENT: Final = "User action. Trizone sends nothing to the failure destination; it lists failure records instead."


def function_arn(name: str, arns: Arns) -> str:
    """Return the canonical ARN for a function's name, partial ARN or ARN, keeping its version or alias."""
    parts = _FUNCTION.fullmatch(name)
    # Also refuse a function named "function" with an alias: a Lambda server would read "function:x" as the function x.
    if parts is None or re.match(r"function:[^$]", parts["name"]):
        raise invalid_parameter("FunctionName must be a function's name or ARN, optionally with a version or alias.")
    # Functions are called by name, so an ARN of another account would be a second spelling that evades policies.
    if parts["region"] not in (None, arns.region) or parts["account"] not in (None, arns.account_id):
        raise invalid_parameter(f"The function must be in the region {arns.region} and the account {arns.account_id}.")
    return f"arn:aws:lambda:{arns.region}:{arns.account_id}:function:{parts['name']}"


def mapping_arn(uuid: str, arns: Arns) -> str:
    """Return a mapping's ARN."""
    return f"arn:aws:lambda:{arns.region}:{arns.account_id}:event-source-mapping:{uuid}"


def named_uuid(body: Body, arns: Arns) -> str:
    """Return the UUID of the mapping that a request names, either directly or by the ARN in its Resource."""
    if "UUID" in body:
        return str(body["UUID"])
    arn = body["Resource"]
    prefix = mapping_arn("", arns)
    if not arn.startswith(prefix) or len(arn) != len(prefix) + _UUID_LENGTH:
        raise resource_not_found(
            "The Resource must be the ARN of an event source mapping; Trizone stores no functions."
        )
    return str(arn.removeprefix(prefix))


def source_arn(body: Body) -> str:
    """Validate and return the ARN of the stream that a new mapping reads."""
    try:
        parse_stream_arn(body.get("EventSourceArn", ""))
    except ApiError:
        raise invalid_parameter(
            "EventSourceArn must be the ARN of a DynamoDB stream, a table's LatestStreamArn."
        ) from None
    return str(body["EventSourceArn"])


def new_mapping(body: Body, uuid: str, arns: Arns) -> EventSourceMapping:
    """Build the mapping that a CreateEventSourceMapping request asks for."""
    stream = source_arn(body)
    if "StartingPosition" not in body:
        raise invalid_parameter("StartingPosition is required for a DynamoDB stream: TRIM_HORIZON or LATEST.")
    if body["StartingPosition"] == "AT_TIMESTAMP":
        raise invalid_parameter(
            "Unsupported StartingPosition AT_TIMESTAMP. A DynamoDB stream starts at TRIM_HORIZON or LATEST."
        )
    # `with_options` fills in the function's ARN. "Local" is Trizone's extension: routers leave such a mapping to a
    # consumer in another process.
    mapping = EventSourceMapping(uuid, stream, "", body["StartingPosition"], local=body.get("Local", False))
    return with_tags(with_options(mapping, body, arns), body.get("Tags", {}))


def with_options(mapping: EventSourceMapping, body: Body, arns: Arns) -> EventSourceMapping:
    """Return the mapping with the request's options applied. Options that it omits keep their values."""
    fields = {field: body[member] for member, field in (_FIELDS | {"Enabled": "enabled"}).items() if member in body}
    if "FunctionName" in body:
        fields["function_arn"] = function_arn(body["FunctionName"], arns)
    if "FunctionResponseTypes" in body:
        fields["reports_item_failures"] = bool(body["FunctionResponseTypes"])
    if "FilterCriteria" in body:
        fields["filters"] = _filters(body["FilterCriteria"].get("Filters", ()))
    if "DestinationConfig" in body:
        destination = body["DestinationConfig"].get("OnFailure", {}).get("Destination", "")
        fields["on_failure"] = destination
        if destination and not _DESTINATION.fullmatch(destination):
            raise invalid_parameter(
                "The Destination of OnFailure must name an SQS queue, an SNS topic, an S3 bucket or Kafka."
            )
    mapping = replace(mapping, **fields)
    if UNLIMITED < mapping.record_age_max_s < RECORD_AGE_MIN_S:
        raise invalid_parameter(f"MaximumRecordAgeInSeconds must be -1 or at least {RECORD_AGE_MIN_S}.")
    if mapping.tumbling_window_s and mapping.parallelization > 1:
        raise invalid_parameter("TumblingWindowInSeconds cannot be combined with a ParallelizationFactor above 1.")
    return mapping


def with_tags(mapping: EventSourceMapping, added: dict[str, str], removed: tuple[str, ...] = ()) -> EventSourceMapping:
    """Return the mapping with tags added and removed. The rules for the tags of tables apply."""
    kept = {key: value for key, value in mapping.tags if key not in removed} | added
    try:
        tags.tags_of([{"Key": key, "Value": value} for key, value in kept.items()])
    except ApiError as error:
        raise invalid_parameter(error.message) from None
    return replace(mapping, tags=tuple(sorted(kept.items())))


def describe_mapping(mapping: EventSourceMapping, arns: Arns, result: str, state: str = "") -> Body:
    """Return the mapping as Lambda's EventSourceMappingConfiguration, with `result` as its LastProcessingResult.

    `state` overrides Enabled or Disabled. Changes apply at once, so only the response to a change needs it.
    """
    members = {
        "UUID": mapping.uuid,
        "EventSourceMappingArn": mapping_arn(mapping.uuid, arns),
        "EventSourceArn": mapping.stream_arn,
        "FunctionArn": mapping.function_arn,
        "StartingPosition": mapping.starting_position,
        **{member: getattr(mapping, field) for member, field in _FIELDS.items()},
        "FunctionResponseTypes": ["ReportBatchItemFailures"] if mapping.reports_item_failures else [],
        "DestinationConfig": {"OnFailure": {"Destination": mapping.on_failure} if mapping.on_failure else {}},
        "State": state or ("Enabled" if mapping.enabled else "Disabled"),
        "StateTransitionReason": _NOT_SENT if mapping.on_failure else "User action",
        "LastModified": mapping.modified,
        "LastProcessingResult": result,
        "Local": mapping.local,
    }
    if mapping.filters:
        members["FilterCriteria"] = {"Filters": [{"Pattern": pattern} for pattern in mapping.filters]}
    return members


def _filters(filters: list[Body]) -> tuple[str, ...]:
    """Validate the filters of a FilterCriteria, and return their patterns."""
    if len(filters) > FILTERS_MAX:
        raise invalid_parameter(f"FilterCriteria may have at most {FILTERS_MAX} filters.")
    patterns = tuple(each["Pattern"] for each in filters)
    try:
        compile_filters(patterns)
    except PatternError as error:
        raise invalid_parameter(f"Invalid filter pattern definition. {error}") from None
    return patterns
