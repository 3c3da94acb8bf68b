"""What Query and Scan have in common: Select, and the message to a partition."""

from typing import Any

import orjson

from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, in_envelope, request_validation
from trizone.dynamo.expressions.compile import Compiled


def check_select(body: dict[str, Any]) -> None:
    """Check `Select` against the other parameters that select attributes. Raises ValidationException."""
    select = body.get("Select")
    if select is None:
        return
    projection = next((name for name in ("ProjectionExpression", "AttributesToGet") if name in body), None)
    if select == "SPECIFIC_ATTRIBUTES":
        if projection is None:
            raise _invalid(
                "Must specify the AttributesToGet or ProjectionExpression when choosing to get SPECIFIC_ATTRIBUTES"
            )
        return
    if projection is not None:
        wanted = "only the Count" if select == "COUNT" else select
        raise _invalid(f"Cannot specify the {projection} when choosing to get {wanted}")
    if select == "ALL_PROJECTED_ATTRIBUTES" and "IndexName" not in body:
        raise _invalid("ALL_PROJECTED_ATTRIBUTES can be used only when Querying using an IndexName")


def _invalid(message: str) -> ApiError:
    return in_envelope(request_validation(message))


def wire_query(compiled: Compiled, body: dict[str, Any]) -> storage_pb2.Query:
    """The query message for every partition, without its key range."""
    query = storage_pb2.Query()
    query.consistent = body.get("ConsistentRead", False)
    query.projection = compiled.encoded_projection
    query.count_only = body.get("Select") == "COUNT"
    if compiled.encoded_filter:
        query.filter = compiled.encoded_filter
        query.values = orjson.dumps(compiled.values)
    return query
