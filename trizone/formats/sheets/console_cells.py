"""Parses the cells in the CSV of the AWS console and of NoSQL Workbench. Pure.

Lists and maps are DynamoDB JSON without the outer tag, and a set is its members in braces. The older console names
each column's type, and the newer one does not.
"""

import re
from typing import Any, Final

from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import AttributeValue, canonical_value
from trizone.formats.plain_json import ExactNumber, parse_exact
from trizone.formats.sdk_values import TAGS, standard_value

AWS_CONSOLE: Final = "aws-console"
_FORMULA_GUARD: Final = re.compile(r"^'(?=[=+\-@])")


def unguarded(cell: str) -> str:
    """Remove the apostrophe that keeps a spreadsheet from seeing a formula."""
    return _FORMULA_GUARD.sub("", cell)


def nested_value(cell: str) -> AttributeValue | None:
    """Return the list, map or set in a cell of a column without a type, or None if it has none."""
    cell = cell.strip()
    if not cell.startswith(("[", "{")):
        return None
    if (members := _parsed(cell)) is not None:
        outer = "L" if type(members) is list else "M"
        # Add the outer tag that the console leaves out. Failing that, the cell may be a complete value, as {"S": "a"}.
        return _valid({outer: members}) or (_valid(members) if outer == "M" else None)
    if members := _members(cell):  # a set, such as {"a", "b"}, which is not JSON
        return _valid({"NS" if type(members[0]) is ExactNumber else "SS": members})
    return None


def typed_cell(kind: str, cell: str) -> AttributeValue:
    """Return the value of a cell in a column with a type. Raises ValueError."""
    text = cell.strip()
    if kind in ("S", "N", "B"):
        return {kind: unguarded(cell)}
    if kind == "NULL":
        value = {kind: True} if text.lower() in ("true", "null") else None
    elif kind in ("SS", "NS", "BS"):
        value = _valid({kind: _members(text)})
    else:
        value = _valid({kind: text if kind == "BOOL" else _parsed(text)})
    if value is None:
        raise ValueError(f"The value is not of type {kind} as the AWS console writes it")
    return value


def _members(text: str) -> list[Any] | None:
    """Parse a set's members, in braces or brackets. Return None for any other text."""
    members: list[Any] | None = _parsed(f"[{text[1:-1]}]") if text[:1] + text[-1:] in ("{}", "[]") else None
    return members


def _parsed(text: str) -> Any:
    try:
        return parse_exact(text)
    except ValueError:
        return None


def _valid(value: Any) -> AttributeValue | None:
    """Return the value in canonical form, or None if it is not valid DynamoDB JSON."""
    try:
        return canonical_value(standard_value(value, set())) if _has_tags_only(value) else None
    except ApiError, ValueError, RecursionError:
        return None


def _has_tags_only(value: Any) -> bool:
    """Return whether the value, and each value inside it, consists of one standard type tag.

    {"n": 1} and {"S": "a", "size": 2} are plain JSON, although an SDK might have written them.
    """
    if type(value) is not dict or len(value) != 1 or not value.keys() <= set(TAGS.values()):
        return False
    ((tag, content),) = value.items()
    if tag == "M" and type(content) is dict:
        return all(map(_has_tags_only, content.values()))
    if tag == "L" and type(content) is list:
        return all(map(_has_tags_only, content))
    return True
