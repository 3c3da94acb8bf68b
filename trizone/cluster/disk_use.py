"""Where the bytes of a storage node's folder are, as the node tells operators. Pure.

Each byte has one *kind*, and belongs to one table or to none. docs/running/full-disks.md defines the kinds.
"""

from collections import Counter
from typing import Final

import msgspec

METHOD: Final = "Node/DiskUse"
"""Takes the cluster's id, and returns a `NodeDiskUse` as JSON, or nothing."""
WAIT_S: Final = 5.0
"""For so long a node lets that call wait for a measurement."""

TABLE_KINDS: Final = (
    "items",
    "indexes",
    "stream",
    "for_index",
    "for_region",
    "for_archive",
    "deferred",
    "free_pages",
    "log",
    "snapshots",
    "overhead",
)
KINDS: Final = (*TABLE_KINDS, "staged", "trash", "spare", "other")


class NodeDiskUse(msgspec.Struct, frozen=True):
    """One node's bytes by kind, without zeros. All but its name is None if it has not told them.

    `kinds` add up to `used_bytes`. They include the `tables`, and what belongs to no table.
    """

    node: str
    used_bytes: int | None = None
    free_bytes: int | None = None
    kinds: dict[str, int] | None = None
    tables: dict[str, dict[str, int]] | None = None

    def of_table(self, name: str) -> dict[str, int] | None:
        """Return the bytes of one table by kind, or None if they are unknown."""
        return None if self.tables is None else self.tables.get(name, {})


def in_order(sizes: Counter[str]) -> dict[str, int]:
    """Return the kinds that have bytes, in the order of `KINDS`."""
    return {kind: sizes[kind] for kind in KINDS if sizes[kind]}
