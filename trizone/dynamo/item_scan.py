"""A first pass over an item in C, if installation found a compiler (`_item_scan.c`).

`scan_item(item)` returns the size of the attributes that it recognizes as valid and canonical, and a map of the others.
Python checks and sizes those, so every result is the same with and without the extension. A second argument gives the
level of nesting of a map's members, which is 1 for an item's attributes.
"""

from typing import Any


def scan_nothing(item: dict[str, Any], _depth: int = 1, /) -> tuple[int, dict[str, Any]]:
    """`scan_item` without the extension."""
    return 0, item


try:
    from trizone.dynamo._item_scan import scan_item as _compiled
except ImportError:
    scan_item = scan_nothing
else:
    scan_item = _compiled
