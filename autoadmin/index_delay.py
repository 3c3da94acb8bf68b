"""Keeps backfilled indexes CREATING for `index_activation_delay`, so that users can test code that waits for them.

A table that gains a vector index also stays UPDATING for a moment: clients count on DynamoDB's allocation phase.
They also wait to see `Backfilling`, which a small table would end between two polls.

executor.py filters every plan through `due`. The planner repeats an activation until it is done, so one that is held
back returns with the next plan. An index is identified by the id of the table that holds its rows.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import replace

from trizone.autoadmin.catalog.actions import Action, ActivateIndexes, ActivateTables
from trizone.dynamo.table import Table

ALLOCATION_S = 2.0
VECTOR_DELAY_MIN_S = 6.0
"""The shortest delay for a vector index.

Creating a second index is refused meanwhile. With `ALLOCATION_S`, that outlasts an SDK's three retries (7 s), so the
application sees the error.
"""


class IndexDelay:
    """Postpones the planner's index activations. Deadlines are not stored: a failover can only lengthen the delay."""

    def __init__(self, delay_s: float) -> None:
        self._delay_s = delay_s
        self._deadlines: dict[int, float] = {}

    @property
    def next_deadline(self) -> float:
        """When to plan again; infinite if no index waits."""
        return min(self._deadlines.values(), default=math.inf)

    def due(self, plan: Sequence[Action], now: float, table_of: Callable[[int], Table | None]) -> list[Action]:
        """The plan without the activations that must still wait."""
        known, self._deadlines = self._deadlines, {}  # those that `ready` does not carry over are dropped

        def ready(ids: frozenset[int], delays: dict[int, float]) -> frozenset[int]:
            """Start or keep a deadline for each id in `delays`, and return the `ids` that have none in the future."""
            self._deadlines |= {id_: known.get(id_, now + seconds) for id_, seconds in delays.items()}
            return frozenset(id_ for id_ in ids if self._deadlines.get(id_, now) <= now)

        actions: list[Action] = []
        for action in plan:
            if isinstance(action, ActivateIndexes):
                delays = {id_: self._delay_of(table_of(id_)) for id_ in action.indexes}
                if indexes := ready(action.indexes, delays):
                    actions.append(replace(action, indexes=indexes))
            elif isinstance(action, ActivateTables):
                allocating = (id_ for id_ in action.tables if _gains_vector_index(table_of(id_)))
                if tables := ready(action.tables, dict.fromkeys(allocating, ALLOCATION_S)):
                    actions.append(replace(action, tables=tables))
            else:
                actions.append(action)
        return actions

    def _delay_of(self, rows: Table | None) -> float:
        return self._delay_s if rows is None or rows.vector is None else max(self._delay_s, VECTOR_DELAY_MIN_S)


def _gains_vector_index(table: Table | None) -> bool:
    indexes = table.vector_indexes if table is not None and table.status == "UPDATING" else ()
    return any(index.status == "CREATING" for index in indexes)
