"""Says what a request would change, for the audit log. Pure.

A refused request may be malformed, so nothing here relies on a body's shape.

An `AdminChange` has the operation, the resources that it names, its other parameters and their values. A result of
None means that the request gets no audit line.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

import orjson

from trizone.api.http.messages import HttpRequest
from trizone.api.shapes.validation import OperationShape
from trizone.cluster.faults.model import CHECK_PATH, LEASES_PATH
from trizone.cluster.monitoring.audit import AdminChange
from trizone.cluster.monitoring.log_lines import WORD_LENGTH_MAX
from trizone.router.admin.change_values import change_values

READ_BYTES_MAX: Final = 64 << 10
"""A larger body is not parsed for the audit log alone, because its sender may be anybody."""
RESOURCE_MEMBERS: Final = (
    *("TableName", "TargetTableName", "SourceTableName", "GlobalTableName", "TableArn", "SourceTableArn"),
    *("BackupName", "BackupArn", "BulkOperationArn", "StreamArn", "ResourceArn", "ResourceARN", "Resource"),
    *("ResourceId", "PolicyName", "ScheduledActionName", "UUID", "EventSourceArn", "FunctionName"),
    *("StackName", "ChangeSetName"),
)
"""The members by which operations name what they change."""
_FAULT_TARGETS: Final = ("node", "zone", "table", "process", "peer")
_COMMAND_OPTIONS: Final = ("change", "mode", "switch", "unsafe", "partition")  # not `at`, which is an item's key


def api_change(
    operation: str, shape: OperationShape, body: Mapping[str, Any], *, is_encrypted: bool = False
) -> AdminChange:
    """Describe an operation by the resources that it names, the names of its other members, and harmless values."""
    created = body.get("TableCreationParameters")  # of an import
    resources = [*_texts(created if isinstance(created, dict) else {}, ("TableName",)), *_texts(body, RESOURCE_MEMBERS)]
    others = (name[:WORD_LENGTH_MAX] for name in body if name not in RESOURCE_MEMBERS)
    values = change_values(shape, body, is_encrypted=is_encrypted)
    return AdminChange(operation, ",".join(resources), ",".join(others), values)


def route_change(request: HttpRequest) -> AdminChange | None:
    """Describe a request to an admin route by its method and path. A GET changes nothing."""
    return None if request.method == b"GET" else AdminChange(request.method.decode(), request.target.decode("latin-1"))


def no_change(_request: HttpRequest) -> None:
    """Stand for `route_change` on a route that carries an application's work, and administers nothing."""


def command_change(name: str, request: HttpRequest) -> AdminChange | None:
    """Describe an operator's command, unless it only reads."""
    body = _members(request)
    # Without a mode or a change, these commands only show the current state.
    is_listing = (name == "Throttling" and body.get("mode") is None) or (
        name == "ManageNodes" and body.get("change", "none") == "none"
    )
    if is_listing or name == "ReadJob" or (name == "DetachTable" and not body.get("unsafe")):
        return None
    options = (f"{option}:{body[option]}" for option in _COMMAND_OPTIONS if isinstance(body.get(option), str | int))
    return AdminChange(name, ",".join(_texts(body, ("table", "node", "name"))), ",".join(options))


def fault_change(request: HttpRequest) -> AdminChange | None:
    """Describe a request that sets or clears faults, but not one that lists or checks them, or renews a lease."""
    target = request.target.decode("latin-1")
    is_renewal = target.startswith(LEASES_PATH) and not target.endswith("/faults")
    if request.method == b"GET" or target == CHECK_PATH or is_renewal:
        return None
    if request.method == b"DELETE":
        return AdminChange("ClearFaults", target)
    body = _members(request)
    return AdminChange("AddFault", ",".join(_texts(body, _FAULT_TARGETS)), ",".join(_texts(body, ("kind",))))


def _members(request: HttpRequest) -> Mapping[str, Any]:
    """Return the members of a small JSON body, or none."""
    with suppress(orjson.JSONDecodeError):
        if len(request.body) <= READ_BYTES_MAX and isinstance(body := orjson.loads(request.body), dict):
            return body
    return {}


def _texts(body: Mapping[str, Any], names: tuple[str, ...]) -> Iterator[str]:
    return (text[:WORD_LENGTH_MAX] for name in names if isinstance(text := body.get(name), str) and text)
