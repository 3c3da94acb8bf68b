"""The life cycle of a global table with strong consistency, as changes of one region's definition.

| state | meaning |
| --- | --- |
| CREATING | Partitions refuse direct writes. The founder checks that the table is empty and asks the others to join. |
| STARTING | The three voters are known, and this region votes and serves. |
| ACTIVE | All three regions have been heard to vote. |
| ENDING | This region was asked to dissolve the table. It proposes the last entry, which names it as the survivor. |
| FORCED | An operator has given up the other regions. This one applies its copy of the log and goes on alone. |

These are the states of the table's *journal*, the log that three regions replicate and through which all writes go. The
*founder* is the region that created it. A *witness* votes but has no replica, and `voters` has an id for each region's
copy of the log. `table.replicas` has a membership entry for each region: those in a `PRESENT` state are members, and a
later `since` supersedes an earlier entry (`regions.py`).
"""

from collections.abc import Collection
from typing import Final, Literal

from msgspec.structs import replace

from trizone.dynamo.regions import OWN, PRESENT, next_since, with_entry
from trizone.dynamo.table import Journal, RegionReplica, Table

JOURNALS: Final = "journals"
"""The `Table.internal` of the table in which a region keeps its copies of all journals."""


def with_journal(table: Table, journal_id: int, witness: str) -> Table:
    """Return the founder's table with a new journal. Its new replicas must be listed already; `witness` may be ""."""
    others = [each.region for each in table.replicas if each.state in PRESENT and each.region != table.region]
    regions = (table.region, *others, *([witness] if witness else []))
    return replace(table, journal=Journal(journal_id, regions, witness), ended_journal=None)


def in_state(table: Table, state: Literal["STARTING", "ACTIVE", "ENDING", "FORCED"]) -> Table:
    """The table with its journal in another state."""
    assert table.journal is not None
    return replace(table, journal=replace(table.journal, state=state))


def with_remote_progress(table: Table, heard: Collection[Journal]) -> Table:
    """Advance a starting journal, given the journals that the other regions have reported."""
    journal = table.journal
    if journal is None or journal.state not in ("CREATING", "STARTING"):
        return table
    voting = [each for each in heard if each.id == journal.id and each.voters]
    if not voting:
        return table
    # Stay in STARTING until all other regions vote, or one of them has already got beyond STARTING.
    if len(voting) < len(journal.regions) - 1 and all(each.state == "STARTING" for each in voting):
        return with_voters(table, voting[0].voters)
    replicas = tuple(replace(each, state="ACTIVE") if each.state in PRESENT else each for each in table.replicas)
    return replace(in_state(with_voters(table, voting[0].voters), "ACTIVE"), replicas=replicas)


def with_voters(table: Table, voters: tuple[int, ...]) -> Table:
    """The table once its journal's voters are known. They never change."""
    if table.journal is None or table.journal.state != "CREATING":
        return table
    return replace(table, journal=replace(table.journal, state="STARTING", voters=voters))


def without_journal(
    table: Table, others: Literal["DELETING", "CREATION_FAILED"], now_ms: int, failure: str = ""
) -> Table:
    """The table as the only replica, open to direct writes. `others` is the new state of the other replicas."""
    ended, since = table.journal, next_since(table, now_ms)
    assert ended is not None
    for each in table.replicas:
        if each.region != table.region and each.state in PRESENT:
            # `with_entry` keeps the region's own number, so the 0 is ignored.
            table = with_entry(table, RegionReplica(each.region, 0, since, others, table.region))
    return replace(table, journal=None, ended_journal=replace(ended, failure=failure))


def detached(table: Table, now_ms: int) -> Table:
    """Detach the table from its other regions. If those return, neither side can delete the other's data."""
    own = RegionReplica(table.region, OWN, next_since(table, now_ms), "ACTIVE", table.region)
    left = table.journal.id if table.journal else 0
    return replace(table, journal=None, detached_from=left, replicas=(own,), replica_requests={}, replica_answers={})
