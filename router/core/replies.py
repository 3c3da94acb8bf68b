"""Converts a storage node's reply into the client's response or error."""

from typing import Any

from trizone.cluster.cost import write_cost
from trizone.cluster.failures import error_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import CONFLICTS, ApiError
from trizone.dynamo.table import Table
from trizone.dynamo.throttling import ThrottledError
from trizone.dynamo.values import Item
from trizone.router.core.consumed import body_of, collection_member, consumed_member
from trizone.router.core.plan import StalePlanError

_RETURN_OPTIONS = frozenset({"ReturnValues", "ReturnConsumedCapacity", "ReturnItemCollectionMetrics"})


def retryable(error: ApiError) -> bool:
    """Return whether a batch's member that met this error may come back as unprocessed, for the client to retry."""
    if error.type in CONFLICTS or isinstance(error, ThrottledError):
        return True
    # A stale plan means that a table has changed. The gateway then plans the whole request again.
    return error.status >= 500 and not isinstance(error, StalePlanError)


def write_body(reply: storage_pb2.Reply, body: dict[str, Any], table: Table, key: Item) -> bytes:
    """Return the response to a PutItem, UpdateItem or DeleteItem `body`. Raises ApiError if the write failed."""
    if reply.HasField("failure"):
        raise error_of(reply.failure)
    if _RETURN_OPTIONS.isdisjoint(body):
        return b"{}"
    write = reply.write
    attributes = write.attributes
    return body_of(
        b',"Attributes":' + attributes if attributes else b"",
        consumed_member(table, write_cost(write, table), body.get("ReturnConsumedCapacity")),
        collection_member(table, key, write.collection_size, body.get("ReturnItemCollectionMetrics")),
    )
