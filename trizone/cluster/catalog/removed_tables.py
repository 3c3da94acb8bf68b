"""Names the tables in which a refill saves a global table's items, and finds the original of such a table. Pure."""

import re
from datetime import UTC, datetime
from typing import Final

from msgspec.structs import replace

from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.table import Table

NAME_CHARACTERS_MAX: Final = 255
_NAME: Final = re.compile(r"(.+)\.removed-\d{8}-\d{6}(-undecided|-overwritten)?")


def removed_table_name(original: str, time_ms: int, kind: str) -> str:
    """Return the name of the table for one kind of items. A long original's name is cut."""
    suffix = f".removed-{datetime.fromtimestamp(time_ms // 1000, UTC):%Y%m%d-%H%M%S}{kind}"
    return original[: NAME_CHARACTERS_MAX - len(suffix)] + suffix


def original_of(table: Table, topology: Topology) -> Table | None:
    """Return the table whose items this one saves, or None if it saves none.

    If the original was deleted, the result is this table under its name, since users' policies still apply to that.
    """
    if ".removed-" not in table.name or (match := _NAME.fullmatch(table.name)) is None:
        return None
    name = match[1]
    if len(table.name) == NAME_CHARACTERS_MAX:
        longer = (each for each in topology.table_names() if each.startswith(name) and not _NAME.fullmatch(each))
        name = next(longer, name)
    return topology.table_named(name) or replace(table, name=name, resource_policy=_renamed(table, name))


def _renamed(table: Table, name: str) -> str:
    return table.resource_policy.replace(f":table/{table.name}", f":table/{name}")
