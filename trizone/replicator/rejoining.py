"""Recognises the regions of a dissolved global table, and makes the entries with which they join again. Pure.

Releases up to 0.5.0 ended a region's membership when a link had a gap: its entry became CUT_OFF, and every region kept
its table. `local` is a table's definition in this region, and `remote` that of its name in another.
"""

from collections.abc import Sequence
from typing import Final

from trizone.dynamo.link_states import with_link
from trizone.dynamo.regions import PRESENT, next_since, replica_of
from trizone.dynamo.table import LinkRecord, RegionReplica, Table

SEPARATED: Final = ("CUT_OFF", "CREATION_FAILED")
"""The states of a region that is no replica, but may have its table. An attempt to add it again leaves the second."""
_FIRST_VERSION: Final = "2017.11.29"


def are_related(local: Table, remote: Table) -> bool:
    """Return whether both are or were replicas of one eventually consistent table, and neither is being removed."""
    for table in (local, remote):
        entries = (replica_of(table, local.region), replica_of(table, remote.region))
        if table.journal or table.ended_journal or table.detached_from:
            return False
        if any(entry is None or entry.state not in (*PRESENT, *SEPARATED) for entry in entries):
            return False
    # The first version joins tables that were created separately.
    is_first_version = local.global_version == remote.global_version == _FIRST_VERSION
    return local.keys == remote.keys and (local.table_id == remote.table_id or is_first_version)


def with_dissolution(local: Table, region: str, remote: Table | None) -> Table:
    """Mark the link to a region as DISSOLVED while both have the table but one of them is no replica.

    In the first version of global tables, UpdateGlobalTable leaves that state on purpose, so nothing is marked.
    """
    entry, own = replica_of(local, region), replica_of(local, local.region)
    if entry is None or own is None:
        return local
    separated_at = max((each.since for each in (entry, own) if each.state in SEPARATED), default=0)
    if separated_at and remote is not None and local.global_version != _FIRST_VERSION and are_related(local, remote):
        return with_link(local, entry, LinkRecord("DISSOLVED", entry.link.generation, separated_at))
    if entry.link.state == "DISSOLVED":
        return with_link(local, entry, LinkRecord(generation=entry.link.generation))
    return local


def rejoining_entries(related: Sequence[Table], now_ms: int) -> list[RegionReplica]:
    """Return a new entry for each region of these tables that any of them counts as separated."""
    separated = {entry.region for table in related for entry in table.replicas if entry.state in SEPARATED}
    regions = sorted(separated & {table.region for table in related})
    first = max(next_since(table, now_ms) for table in related)
    return [RegionReplica(region, 0, first + n, "ACTIVE", region, rejoined=True) for n, region in enumerate(regions)]
