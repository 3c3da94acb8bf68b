"""Keeps backfilled indexes CREATING for `index_activation_delay`, so that users can test code that waits for them."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace

from trizone.autoadmin.catalog.actions import Action, ActivateIndexes


class IndexDelay:
    """Postpones the planner's index activations. Deadlines are not stored: a failover can only lengthen the delay."""

    def __init__(self, delay_s: float) -> None:
        self._delay_s = delay_s
        self._deadlines: dict[int, float] = {}

    @property
    def next_deadline(self) -> float:
        """When to plan again; infinite if no index waits."""
        return min(self._deadlines.values(), default=math.inf)

    def due(self, plan: Sequence[Action], now: float) -> list[Action]:
        """The plan without the activations that must still wait."""
        known, self._deadlines = self._deadlines, {}
        actions: list[Action] = []
        for action in plan:
            if not isinstance(action, ActivateIndexes):
                actions.append(action)
                continue
            self._deadlines |= {index: known.get(index, now + self._delay_s) for index in action.indexes}
            if ready := frozenset(index for index in action.indexes if self._deadlines[index] <= now):
                actions.append(replace(action, indexes=ready))
        return actions
