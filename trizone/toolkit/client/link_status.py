"""Lists the links between regions that are not intact, for `trizone status` and the console."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from trizone.dynamo.link_states import explanation, troubled_links
from trizone.dynamo.table import Table


@dataclass(frozen=True, slots=True)
class TroubledLink:
    """A table's link to another region. `state` is "broken", "refilling", "held" or "dissolved"."""

    table: str
    region: str
    state: str
    explanation: str


def links_in_trouble(tables: Iterable[Table]) -> tuple[TroubledLink, ...]:
    """Return those of all tables that have not been deleted."""
    return tuple(
        TroubledLink(table.name, entry.region, entry.link.state.lower(), explanation(table, entry))
        for table in tables
        if table.name
        for entry in troubled_links(table)
    )
