"""Item sizes as DynamoDB counts them, and their limits.

Sources: the developer guide's capacity unit calculations, and dynoxide's byte-exact measurements of 2026. All functions
but `sized_item` take canonical values.
"""

from collections.abc import Callable
from typing import Any

from trizone.dynamo import number
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.item_scan import scan_item
from trizone.dynamo.values import NESTING_MAX, AttributeValue, Item, canonical_members, not_a_map

ITEM_SIZE_MAX = 409_600
"""Bytes: 400 KiB of names and values."""

KEY_NAME_SIZE_MAX = 255
"""UTF-8 bytes of the names of key, index key, explicitly projected and time-to-live attributes."""

CONTAINER_SIZE = 3
ELEMENT_SIZE = 1
"""The bytes that a list or map takes itself, and for each of its elements or members."""


def sized_item(raw: object) -> tuple[Item, int]:
    """Return `canonical_item(raw)` and its size, with one scan for both. Raises as that function does."""
    if type(raw) is not dict:
        raise not_a_map(raw)
    size, rest = scan_item(raw)
    if not rest:
        return raw, size
    canonical = canonical_members(rest, 1)
    return (raw if canonical is rest else raw | canonical), size + item_size(canonical)


def item_size(item: Item) -> int:
    """Bytes of all names and values."""
    # The optional C extension sizes the attributes that it recognizes, and leaves the others in `rest`.
    size, rest = scan_item(item)
    for name, value in rest.items():
        size += len(name) if name.isascii() else len(name.encode())
        text = value.get("S")
        if text is not None:  # the most frequent type, without a call
            size += len(text) if text.isascii() else len(text.encode())
        else:
            ((kind, content),) = value.items()
            size += _SIZES[kind](content)
    return size


def value_size(value: AttributeValue) -> int:
    """Bytes of one value, without its name."""
    ((kind, content),) = value.items()
    if type(content) is list:  # a list or set, which the C extension sizes ten times as fast
        return item_size({"?": value}) - len("?")
    return _SIZES[kind](content)


def values_size(values: list[AttributeValue]) -> int:
    """Bytes of these values together."""
    return value_size({"L": values}) - CONTAINER_SIZE - ELEMENT_SIZE * len(values)


def value_depth(value: AttributeValue) -> int:
    """Levels of a value: 1 for scalars, sets, and empty lists and maps."""
    ((kind, content),) = value.items()
    if kind == "M":
        content = content.values()
    elif kind != "L":
        return 1
    return 1 + max(map(value_depth, content), default=0)


def is_too_deep(value: AttributeValue, levels_above: int) -> bool:
    """Whether the value would exceed the limit of nesting inside this many lists and maps."""
    _, rest = scan_item({"?": value}, levels_above + 1)  # what the C extension recognizes is within the limit
    return bool(rest) and levels_above + value_depth(value) > NESTING_MAX


def item_too_large() -> ApiError:
    """Return the error for a put of more than `ITEM_SIZE_MAX`."""
    return validation("Item size has exceeded the maximum allowed size")


def update_too_large() -> ApiError:
    """Return the error for an update whose item grows beyond `ITEM_SIZE_MAX`."""
    return validation("Item size to update has exceeded the maximum allowed size")


def text_size(text: str) -> int:
    """UTF-8 bytes of a string."""
    return len(text) if text.isascii() else len(text.encode())


def binary_size(text: str) -> int:
    """The decoded size of canonical base64."""
    return len(text) * 3 // 4 - text.count("=", -2)


def _one(_content: Any) -> int:
    return 1


def _text_set(content: list[str]) -> int:
    return sum(map(text_size, content))


def _number_set(content: list[str]) -> int:
    return sum(map(number.size, content))


def _binary_set(content: list[str]) -> int:
    return sum(map(binary_size, content))


def _list(content: list[AttributeValue]) -> int:
    return CONTAINER_SIZE + ELEMENT_SIZE * len(content) + sum(map(value_size, content))


def _map(content: Item) -> int:
    return CONTAINER_SIZE + ELEMENT_SIZE * len(content) + item_size(content)


_SIZES: dict[str, Callable[[Any], int]] = {
    "S": text_size,
    "N": number.size,
    "B": binary_size,
    "BOOL": _one,
    "NULL": _one,
    "SS": _text_set,
    "NS": _number_set,
    "BS": _binary_set,
    "L": _list,
    "M": _map,
}
