"""Validates and lists the tags of tables. All checks raise ValidationException.

Messages follow recorded DynamoDB responses (DDB-TABLE-105 to 110 and 372).
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final
from unicodedata import category

from trizone.dynamo.errors import ApiError, validation

TAGS_MAX: Final = 50
KEY_LENGTH_MAX: Final = 128
VALUE_LENGTH_MAX: Final = 256
SET_SIZE_MAX: Final = 10_240
"""Bytes of all keys and values of a table."""
RESERVED_PREFIX: Final = "aws:"
SIGNS: Final = frozenset("+-=._:/@")
"""The characters allowed in tags besides Unicode letters, digits and spaces."""


def tags_of(tags: Sequence[dict[str, str]]) -> dict[str, str]:
    """Validate a request's tags, and return their values by key."""
    found: dict[str, str] = {}
    for tag in tags:
        key = check_key(tag.get("Key"))
        value = tag.get("Value")
        if value is None or len(value) > VALUE_LENGTH_MAX or not _is_plain(value):
            raise validation(f"The Tag Value provided is invalid, Value: {_shown(value)}")
        if key in found:
            raise validation(f"Duplicate Tag Keys provided as input: Duplicate Tag Key found {key}")
        found[key] = value
    return check_set(found)


def keys_of(keys: Iterable[str]) -> set[str]:
    """Validate and return the keys of the tags to remove, at most as many as a table can have."""
    found = {check_key(key) for key in keys}
    if len(found) > TAGS_MAX:
        raise _too_many()
    return found


def check_key(key: str | None) -> str:
    """Validate and return a tag key."""
    if not key or len(key) > KEY_LENGTH_MAX or not _is_plain(key):
        raise validation(f"The Tag Key provided is invalid, Key: {_shown(key)}")
    if key.lower().startswith(RESERVED_PREFIX):
        raise validation(f"Tag Key cannot be prefixed with {RESERVED_PREFIX}, Key: {key}")
    return key


def check_set(tags: dict[str, str]) -> dict[str, str]:
    """Validate and return a table's complete tag set."""
    if len(tags) > TAGS_MAX:
        raise _too_many()
    size = sum(len(text.encode()) for pair in tags.items() for text in pair)
    if size > SET_SIZE_MAX:
        raise validation(f"Tag set size {size} bytes is above max size limit of {SET_SIZE_MAX} bytes")
    return tags


def as_listed(tags: dict[str, str]) -> list[dict[str, Any]]:
    """Return the tags as ListTagsOfResource shows them, in the order of their keys."""
    return [{"Key": key, "Value": tags[key]} for key in sorted(tags)]


def _is_plain(text: str) -> bool:
    """Return whether the text has only `SIGNS` and Unicode letters (L), numbers (N) and separators (Z)."""
    return all(sign in SIGNS or category(sign)[0] in "LNZ" for sign in text)


def _shown(text: str | None) -> str:
    return "null" if text is None else text


def _too_many() -> ApiError:
    return validation("Number of Tags exceed the current limit for the provided ResourceArn")
