"""The life cycle of a global table with strong consistency, as changes of one region's definition.

| state | meaning |
| --- | --- |
| CREATING | Partitions refuse direct writes. The founder checks that the table is empty and asks the others to join. |
| STARTING | The three voters are known, and this region votes and serves. |
| ACTIVE | All three regions have been heard to vote. |
| ENDING | This region was asked to dissolve the table. It proposes the last entry, which names it as the survivor. |
| FORCED | An operator has given up the other regions. This one applies its copy of the log and goes on alone. |
"""

from __future__ import annotations

from typing import Literal

from msgspec.structs import replace

from trizone.dynamo.regions import PRESENT, next_since, with_entry
from trizone.dynamo.table import Journal, RegionReplica, Table


def with_journal(table: Table, journal_id: int, witness: str) -> Table:
    """The founder's table, whose new replicas are already among its entries, with strong consistency."""
    others = [each.region for each in table.replicas if each.state in PRESENT and each.region != table.region]
    regions = (table.region, *others, *([witness] if witness else []))
    return replace(table, journal=Journal(journal_id, regions, witness), ended_journal=None)


def in_state(table: Table, state: Literal["STARTING", "ACTIVE", "ENDING", "FORCED"]) -> Table:
    """The table with its journal in another state."""
    assert table.journal is not None
    return replace(table, journal=replace(table.journal, state=state))


def without_journal(
    table: Table, others: Literal["DELETING", "CUT_OFF", "CREATION_FAILED"], now_ms: int, failure: str = ""
) -> Table:
    """The table as the only replica, open to direct writes. `others` is the new state of the other replicas."""
    assert table.journal is not None
    since = next_since(table, now_ms)
    for each in table.replicas:
        if each.region != table.region and each.state in PRESENT:
            table = with_entry(table, RegionReplica(each.region, 0, since, others, table.region))
    return replace(table, journal=None, ended_journal=table.journal and replace(table.journal, failure=failure))
