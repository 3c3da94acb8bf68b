"""Lists the links between regions that are not intact, for `trizone status` and the console."""

from collections.abc import Iterable

import msgspec

from trizone.cluster.catalog.copied_files import copy_explanation, is_copied
from trizone.cluster.catalog.records import Records
from trizone.dynamo.link_states import ACCEPT_COMMAND, explanation, troubled_links
from trizone.dynamo.regions import receiving_regions
from trizone.dynamo.table import Table


class TroubledLink(msgspec.Struct, frozen=True):
    """A table's link to another region. `state` is "broken", "refilling", "held" or "dissolved".

    It is "unconfirmed" if the table's files are a copy, and no other region has checked them.
    """

    table: str
    region: str
    state: str
    explanation: str


def links_in_trouble(tables: Iterable[Table], records: Records) -> tuple[TroubledLink, ...]:
    """Return those of all tables that have not been deleted, beginning with the links that make a table refuse."""
    found = []
    for table in tables:
        if is_copied(records, table.id):
            text = copy_explanation(table.region)
            found += [TroubledLink(table.name, each.region, "unconfirmed", text) for each in receiving_regions(table)]
        elif table.name:
            found += [
                TroubledLink(table.name, entry.region, entry.link.state.lower(), explanation(table, entry))
                for entry in troubled_links(table)
            ]
    return tuple(sorted(found, key=lambda link: ACCEPT_COMMAND not in link.explanation))
