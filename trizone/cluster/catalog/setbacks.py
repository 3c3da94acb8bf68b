"""The catalog's records of the tables that a forced recovery has *set back*, so that they may lack earlier writes.

Whatever keeps its own progress through a table, such as the archive or a journal, stores the id of the last setback
beside it. A different id in the catalog means that this progress belongs to the lost history. Ids are only compared for
equality, because the catalog can go back too.
"""

from __future__ import annotations

from typing import Final

import msgspec

from trizone.cluster.catalog.records import RecordKind
from trizone.cluster.catalog.topology import Topology


class Setback(msgspec.Struct, frozen=True):
    """A table's last setback. `time` is in Unix seconds."""

    id: int = 0
    time: float = 0.0


SETBACKS: Final = RecordKind("setback", Setback)
"""By table id. A record is committed together with the jump of the table's schema version."""
_NONE: Final = Setback()


def setback_of(topology: Topology, table: int) -> Setback:
    """Return the table's last setback, whose id is 0 if it has had none."""
    return SETBACKS.get(topology.records, str(table)) or _NONE
