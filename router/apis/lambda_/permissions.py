"""The permissions of Lambda's operations.

Routers read a mapping's stream without a role. So whoever chooses what is sent where must be allowed to read it.
"""

from collections.abc import Iterator
from typing import Final

from trizone.api.arns import Arns
from trizone.api.mapping_options import Body, function_arn, mapping_arn, named_uuid, source_arn
from trizone.api.table_names import table_name
from trizone.cluster.catalog.mappings import MAPPINGS
from trizone.router.access.permissions import request_tags
from trizone.router.core.access_request import AccessRequest

FUNCTION_ARN: Final = "lambda:functionarn"
# Trizone's own operations have no IAM action, and need the one given here.
JUDGED_AS: Final = dict.fromkeys(
    ("GetEventSourceMappingStatus", "ListEventSourceMappingFailures"), "GetEventSourceMapping"
)


def on_mappings(action: str, body: Body, arns: Arns) -> Iterator[AccessRequest]:
    """Yield the permissions of an operation on event source mappings, which send a stream to a function.

    Creating and listing are checked against the wildcard ARN of all mappings, and the rest against the mapping's own.
    """
    name = action.removeprefix("lambda:")
    action = f"lambda:{JUDGED_AS.get(name, name)}"
    if name == "ListEventSourceMappings":
        yield AccessRequest(action, mapping_arn("*", arns))
    elif name == "CreateEventSourceMapping":
        for each in (action, "lambda:TagResource") if body.get("Tags") else (action,):
            yield _with_function(each, mapping_arn("*", arns), function_arn(body["FunctionName"], arns), body)
        yield from _reading(source_arn(body), arns)
    else:
        uuid = named_uuid(body, arns)
        if (mapping := MAPPINGS.get(arns.records, uuid)) is None:
            # `is_known=False` has the guard refresh the catalog and ask again.
            yield AccessRequest(action, mapping_arn(uuid, arns), is_known=False)
            return
        yield _with_function(action, mapping_arn(uuid, arns), mapping.function_arn, body)._replace(
            tags=dict(mapping.tags)
        )
        function = function_arn(body["FunctionName"], arns) if "FunctionName" in body else mapping.function_arn
        if function != mapping.function_arn:
            yield _with_function(action, mapping_arn(uuid, arns), function, body)._replace(tags=dict(mapping.tags))
        # Another function, another filter, or enabling the mapping can each expose records.
        if function != mapping.function_arn or "FilterCriteria" in body or body.get("Enabled"):
            yield from _reading(mapping.stream_arn, arns)


def _with_function(action: str, resource: str, function: str, body: Body) -> AccessRequest:
    return AccessRequest(action, resource, details=request_tags(body, {FUNCTION_ARN: function}))


def _reading(stream: str, arns: Arns) -> Iterator[AccessRequest]:
    for name in ("DescribeStream", "GetShardIterator", "GetRecords"):
        yield AccessRequest(f"dynamodb:{name}", arns.stream(stream), table_name(stream))
