"""Chooses and words the error for a single-item, Query, Scan or SearchVectors request that fails constraints.

DynamoDB has two validation layers. The *older* one lists all failed constraints with their values, and `validation.py`
gathers messages in its words. These operations mostly pass through the *current* one, which reports fewer and words
them differently. The special cases below follow no principle: they reproduce observed responses.

Sources: AWS's fidelity tests, and the Parity Suite's tableNameUnits and validation-ordering tests.
"""

import re
from typing import Any

from trizone.api.shapes import rules
from trizone.api.shapes.errors import constraint_message, constraints_failed, plain_name_constraints
from trizone.dynamo.errors import ApiError, in_current_wording, validation
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.values import canonical_item

_WRITES = frozenset({"PutItem", "UpdateItem", "DeleteItem"})
ITEM_OPERATIONS = _WRITES | {"GetItem", "Query", "Scan", "SearchVectors"}

_NAME = "[a-zA-Z0-9_.-]{3,255}"
_ARN_HEAD = "arn:[^:]{1,64}:[^:]{1,64}:[^:]{1,64}:[^:]{1,64}:"
TABLE_NAME_OR_ARN = re.compile(f"(?:{_ARN_HEAD}table/)?{_NAME}")
_OTHER_RESOURCE = re.compile(f"{_ARN_HEAD}[^/]+/{_NAME}")
_ARN_FORMAT = (
    "Valid ARN format is 'arn:<awsPartition>:<vendor>:<region>:<subscriber>:resourceType/resourceName', where "
    "Resource name must have length less than or equal to 255, Resource name must have length greater than or equal "
    f"to 3, Resource name must satisfy regular expression pattern: {rules.NAME_PATTERN}"
)

_FAILED = " failed to satisfy constraint: "
_ENUM = f"Failed to satisfy constraint: {rules.ENUM_CONSTRAINT}: "
_MEMBERS_WITH_BOUNDS = frozenset({"attributesToGet", "limit", "segment", "totalSegments"})


def item_request_error(operation: str, body: dict[str, Any], errors: list[str]) -> ApiError:
    """Return the error for a request with a bad TableName or other failed constraints, whose texts are `errors`."""
    if (unparsable := _serialization_error(body)) is not None:
        return unparsable
    name = body.get("TableName")
    name_errors = [constraint_message(name, "tableName", constraint) for constraint in name_constraints(name)]
    if operation == "UpdateItem" and "Key" not in body and name is not None:
        # The older layer answers, and lists everything. Only ReturnConsumedCapacity precedes the name.
        at = sum(_member(error) == "returnConsumedCapacity" for error in errors)
        return constraints_failed(errors[:at] + name_errors + errors[at:])
    if name == "":
        return constraints_failed([without_value(name_errors[0])])
    if name_errors:
        return constraints_failed(name_errors if operation == "UpdateItem" else name_errors[-1:])
    return _member_error(operation, body, errors)


def _serialization_error(body: dict[str, Any]) -> ApiError | None:
    """Return the error for a wrong JSON type inside an attribute value, or None. DynamoDB reports it first."""
    for member in ("Item", "Key", "ExclusiveStartKey", "ExpressionAttributeValues"):
        try:
            canonical_item(body.get(member, {}))
        except ApiError as error:
            if error.type == "SerializationException":
                return error
    return None


def name_constraints(name: str | None) -> list[str]:
    """Return the constraints that a TableName fails: its pattern, then its length."""
    if name is None:
        return ["Member must not be null"]
    if not name:
        return ["Member must have length greater than or equal to 1"]
    if TABLE_NAME_OR_ARN.fullmatch(name):
        return []
    if name.startswith("arn:") and len(name) <= rules.ARN_LENGTH_MAX:
        return ["Invalid resource type" if _OTHER_RESOURCE.fullmatch(name) else _ARN_FORMAT]
    return plain_name_constraints(name, rules.TABLE_NAME_LENGTH_MIN)


def _member_error(operation: str, body: dict[str, Any], errors: list[str]) -> ApiError:
    """Return the error for a request whose TableName is valid, but whose other members have these `errors`."""
    members = [_member(error) for error in errors]
    if operation in ("PutItem", "DeleteItem") and len(errors) > 1:
        return constraints_failed(errors)
    if "returnValues" in members:
        new = "UPDATED_NEW" if operation == "UpdateItem" else "UPDATE_NEW"  # sic
        return constraints_failed([f"{_ENUM}[ALL_OLD, UPDATED_OLD, ALL_NEW, {new}, NONE]"])
    if "conditionalOperator" in members:
        text = f"{_ENUM}[ALL, OR]"  # sic
        return constraints_failed([text]) if operation in _WRITES else validation(text)
    if operation == "UpdateItem":
        return validation(errors[0]) if members[0] == "returnConsumedCapacity" else constraints_failed(errors[:1])
    if operation == "SearchVectors" and "returnConsumedCapacity" in members:
        return validation(errors[members.index("returnConsumedCapacity")])
    if members == ["select"]:  # DynamoDB reports an invalid expression before an invalid Select
        try:
            compile_request(operation, body)
        except ApiError as error:
            return in_current_wording(error)
    return constraints_failed([without_value(e) if _member(e) in _MEMBERS_WITH_BOUNDS else e for e in errors])


def _member(error: str) -> str:
    """Extract the member's path from the message of a failed constraint."""
    return error.rpartition(f"'{_FAILED}")[0].rpartition(" at '")[2]


def without_value(error: str) -> str:
    """Reword a failed constraint as the current layer does: without the value, and with the member capitalized."""
    member = _member(error)
    return f"Value at '{member[0].upper()}{member[1:]}'{_FAILED}{error.rpartition(_FAILED)[2]}"
