"""Converts the failure in a storage node's reply into an error."""

from __future__ import annotations

from trizone.cluster.throttle_wire import error_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import load

_STATUS = {"InternalServerError": 500, "ServiceUnavailable": 503, "ReplicatedWriteConflictException": 409}


def failure(reply: storage_pb2.Reply | storage_pb2.ActionResult) -> ApiError:
    """The error that a node answered with."""
    failed = reply.failure
    if failed.throttle:
        return error_of(failed)
    item = load(failed.item) if failed.item else None
    return ApiError(failed.type, failed.message, status=_STATUS.get(failed.type, 400), item=item)


def failed(error: ApiError) -> storage_pb2.ActionResult:
    """The result of a write that met an error outside the node."""
    return storage_pb2.ActionResult(failure=storage_pb2.Failure(type=error.type, message=error.message))
