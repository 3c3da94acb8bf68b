"""The catalog's records of the strongly consistent tables for which this region is the witness.

Three regions order the writes of such a global table through a replicated log, its *journal*. A *witness* keeps the
journal and votes, but has no table.
"""

from typing import Final

from trizone.cluster.catalog.records import RecordKind
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.table import Table

WITNESSES: Final = RecordKind("witness", Table)
"""By journal id. The definition has only the journal, this region, and a name that no table can have: NAME/ID."""


def witnessed_names(topology: Topology) -> set[str]:
    """The names that those tables have in their other regions."""
    return {each.name.partition("/")[0] for each in WITNESSES.all(topology.records).values()}
