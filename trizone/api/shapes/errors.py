"""Builds DynamoDB's errors for requests that break the types or constraints of the service model.

DynamoDB's messages for wrong types name Java classes, which callers pass as `java`.
"""

import re
from typing import Any

from trizone.api.shapes import rules
from trizone.dynamo.errors import ApiError, serialization, validation

ERRORS_MAX = 10
VALUE_TEXT_MAX = 2_000
"""How many characters of a wrong value an error repeats."""

PARAMETERIZED_TYPE = (
    "class sun.reflect.generics.reflectiveObjects.ParameterizedTypeImpl cannot be cast to class java.lang.Class "
    "(sun.reflect.generics.reflectiveObjects.ParameterizedTypeImpl and java.lang.Class are in module java.base of "
    "loader 'bootstrap')"
)
"""DynamoDB's error for a member of the wrong type in a nested list or map."""


# --- texts ---


def constraints_failed(errors: list[str]) -> ApiError:
    """Return a `ValidationException` that lists the first `ERRORS_MAX` of these messages."""
    shown = errors[:ERRORS_MAX]
    plural = "" if len(shown) == 1 else "s"
    return validation(f"{len(shown)} validation error{plural} detected: {'; '.join(shown)}")


def constraint_message(value: str | None, path: str, constraint: str) -> str:
    """Return the message for one failed constraint; `value` is None for a missing member."""
    if value is not None and len(value) > VALUE_TEXT_MAX:
        value = value[: VALUE_TEXT_MAX - 1] + value[-1]  # keep a list's closing bracket
    shown = "null" if value is None else f"'{value}'"
    return f"Value {shown} at '{path}' failed to satisfy constraint: {constraint}"


def _token(value: Any) -> str:
    """Return the name that DynamoDB's JSON parser has for a scalar."""
    match value:
        case bool():
            return "TRUE_VALUE" if value else "FALSE_VALUE"
        case str():
            return "STRING_VALUE"
        case int():
            return "NUMBER_VALUE"
        case _:
            return "DECIMAL_VALUE"


def wrong_scalar(value: Any, java: str) -> ApiError:
    """Return the error for a value that is not of the Java type `java`, such as "String"."""
    if isinstance(value, list):
        return serialization(f"Unrecognized collection type class java.lang.{java}")
    if isinstance(value, dict):
        return serialization("Start of structure or map found where not expected")
    if java == "Boolean" and isinstance(value, str):
        return serialization("Unexpected token received from parser")
    return serialization(f"{_token(value)} cannot be converted to {java}")


def wrong_collection(value: Any, java: str) -> ApiError:
    """Return the error for a value that is not the list, map or structure `java`."""
    if isinstance(value, dict):
        return serialization("Start of structure or map found where not expected")
    if isinstance(value, list):
        return serialization(f"Unrecognized collection type {java}")
    return serialization("Unexpected field type")


def wrong_member(value: Any, type_: str, java: str) -> ApiError:
    """Return the error for an element of a list or map that is not the structure, list or map that it should be."""
    if type_ in ("list", "map"):
        return serialization(PARAMETERIZED_TYPE)
    if isinstance(value, list):
        return serialization(f"Unrecognized collection type {java}")
    return serialization("Unexpected value type in payload")


def path_of(prefix: str, member: str) -> str:
    """Return a member's path in error messages."""
    lowered = member[:1].lower() + member[1:]
    return f"{prefix}.{lowered}" if prefix else lowered


# --- TableName ---

_NAME = re.compile(rules.NAME_PATTERN)


def check_table_name(operation: str, name: str | None) -> None:
    """Refuse a missing or malformed TableName. This error suppresses all others."""
    on_tables = operation in rules.TABLE_OPERATIONS
    if name is None:
        if on_tables:
            raise validation("The parameter 'TableName' is required but was not present in the request")
        raise constraints_failed([constraint_message(None, "tableName", "Member must not be null")])
    shortest = rules.TABLE_NAME_LENGTH_MIN if on_tables else 1
    if shortest <= len(name) <= rules.NAME_LENGTH_MAX and _NAME.fullmatch(name):
        return
    if name.startswith("arn:") and len(name) <= rules.ARN_LENGTH_MAX:
        return
    errors = [
        constraint_message(name, "tableName", constraint) for constraint in plain_name_constraints(name, shortest)
    ]
    # Operations on existing tables list the errors in reverse.
    raise constraints_failed(errors[::-1] if on_tables and operation != "CreateTable" else errors)


def plain_name_constraints(name: str, shortest: int) -> list[str]:
    """Return the constraints that a table name fails: its pattern, then its length."""
    constraints = []
    # Where one character would be enough, an empty name gets only the error about its length.
    if not _NAME.fullmatch(name) and (name or shortest > 1):
        constraints.append(f"Member must satisfy regular expression pattern: {rules.NAME_PATTERN}")
    if len(name) < shortest:
        constraints.append(f"Member must have length greater than or equal to {shortest}")
    if len(name) > rules.NAME_LENGTH_MAX:
        constraints.append(f"Member must have length less than or equal to {rules.NAME_LENGTH_MAX}")
    return constraints
