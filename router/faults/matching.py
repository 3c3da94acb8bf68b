"""Decides which members of a request a fault affects.

A *fault* is a failure that a user injects for a test. Its `table`, `key`, `index` and `operation` narrow it, and match
everything if they are None. A *member* is one read or write in a request: PutItem has one, and a batch has many.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from trizone.api.arns import Arns
from trizone.api.members import RequestMember
from trizone.cluster.faults.model import Fault
from trizone.dynamo.errors import ApiError
from trizone.dynamo.throttling import CAUSES, parse_reason
from trizone.dynamo.values import AttributeValue, canonical_value
from trizone.router.core.api import Operation

TABLE_CHANGES: Final = ("CreateTable", "UpdateTable", "DeleteTable")
FITS: Final[Mapping[str, Callable[[Operation], bool]]] = {
    "unprocessed": lambda each: each.spec.group == "batch",
    "short-page": lambda each: each.name in ("Query", "Scan", "ExecuteStatement"),
    "empty-page": lambda each: each.name in ("Query", "Scan"),
    "conflict": lambda each: is_on_items(each) and (each.may_write or each.spec.group == "transaction"),
    "write-conflict": lambda each: is_on_items(each) and each.may_write and each.spec.group != "transaction",
    "expired-iterator": lambda each: each.name == "GetRecords",
    "slow-table": lambda each: each.name in TABLE_CHANGES,
}
"""The kinds that fit only some operations."""


def is_on_items(operation: Operation) -> bool:
    """Return whether the operation reads or writes items.

    A fault that names no operation affects these, so that a test can still create and describe tables.
    """
    return operation.spec.members is not None


def members_of(operation: Operation, body: dict[str, Any]) -> list[RequestMember]:
    """The members of a request that has been planned without an error, in order."""
    if operation.spec.members is not None:
        return operation.spec.members(operation.name, body)
    # Any other operation counts as one member, on the table that its first permission names.
    return [RequestMember(next((ask.table for ask in operation.permissions(body, Arns("", ""))), ""), {})]


def may_affect(fault: Fault, operation: Operation) -> bool:
    """Whether the fault concerns this operation."""
    if fault.operation is not None:
        return fault.operation == operation.name
    return FITS.get(fault.kind, is_on_items)(operation)


def affected(fault: Fault, operation: Operation, members: Sequence[RequestMember]) -> list[int]:
    """Return the positions of the members that the fault affects.

    The fault "unprocessed" takes the last `fault.items` matches. By default that is all with its key, or else half.
    """
    found = [position for position, member in enumerate(members) if _matches(fault, operation, member)]
    if fault.kind != "unprocessed":
        return found
    # DynamoDB processes at least one member of a batch that it does not refuse.
    count = min(fault.items or (len(found) if fault.key else max(1, len(found) // 2)), len(members) - 1)
    return found[-count:] if count else []


def _matches(fault: Fault, operation: Operation, member: RequestMember) -> bool:
    # A member of an item operation lacks a table only if it is an invalid statement, which keeps its own error.
    if fault.table not in (None, member.table) or (not member.table and is_on_items(operation)):
        return False
    if not all(_equals(member.attributes.get(name), str(value)) for name, value in (fault.key or {}).items()):
        return False
    match fault.kind:
        case "conflict":
            return member.writes or operation.spec.group == "transaction"
        case "write-conflict":
            return member.writes
        case "short-page":
            return not member.writes
        case "lost-reply":
            return member.writes or fault.operation is not None
        case "throttle":
            # A full reason, such as TableWriteKeyRangeThroughputExceeded, also says which accesses it applies to.
            if fault.reason is not None and fault.reason not in CAUSES:
                of_index, direction, _ = parse_reason(fault.reason)
                if (direction == "Write") != member.writes or (member.index_name and not of_index):
                    return False
            return member.writes or fault.index in (None, member.index_name)  # a throttled index throttles writes
    return True


def _equals(value: AttributeValue | None, text: str) -> bool:
    """Return whether a key attribute equals `text`, read as a string, number or binary like the attribute."""
    try:
        return value is not None and any(
            canonical_value(value) == canonical_value({type_: text}) for type_ in "SNB" if type_ in value
        )
    except ApiError:
        return False
