"""The workload's clients that detect lost and doubled writes.

Each item has only one writer, which therefore knows its value. A write without a clear reply is *uncertain*: it may
take effect at any later time, or never. An attempt's `done` is then None; it is False if the write was refused.

Each client records its acknowledged and uncertain writes in a `Ledger`, which gives the values that an item may have.
`driver.py` calls `step` repeatedly during the run, and `audit` with the result of a final scan.
"""

from collections import deque
from collections.abc import Mapping
from itertools import count
from random import Random

from trizone.scenario.checkers.history import ItemOperation
from trizone.scenario.checkers.ledger import Ledger
from trizone.scenario.checks import CheckEvidence
from trizone.scenario.workload.caller import WorkloadCaller
from trizone.scenario.workload.tables import key_of, number_in

ITEMS_MAX = 10_000
COUNTERS_MAX = 1_000
SHELVES = 16
"""The number of values of the attribute `shelf`, which is the partition key of the table's index."""
NEW_ITEM_CHANCE = 0.7
SHOWN_ADDS = 6


class PutClient:
    """A client that creates and replaces items. Each put checks the old item, so that it cannot hide a lost write."""

    def __init__(self, caller: WorkloadCaller, table: str, lost: CheckEvidence) -> None:
        self.last_puts: dict[str, ItemOperation] = {}
        """The last acknowledged put of each key."""
        self._caller = caller
        self._table = table
        self._lost = lost
        self._ledger = Ledger()
        self._values = count(1)
        self._items = 0
        self._random = Random()

    def step(self) -> None:
        """Put an item. One with an uncertain put keeps that value, because the put may still arrive."""
        key = self._choose_key()
        value = self._ledger.uncertain.get(key) or next(self._values)
        item = key_of(key) | {"n": {"N": str(value)}, "shelf": {"N": str(value % SHELVES)}}
        request = {"TableName": self._table, "Item": item, "ReturnValues": "ALL_OLD"}
        for attempt in self._caller.attempts("PutItem", lambda: request):
            if attempt.done:
                put = attempt.operation("writer", "put", key, value)
                put.found = number_in(attempt.response.get("Attributes"))
                self._judge(key, put.found, put)
                self._ledger.acknowledged[key] = value
                self.last_puts[key] = put
                self._lost.count()
            elif attempt.done is None:
                self._ledger.uncertain[key] = value

    def audit(self, found: Mapping[str, int | None]) -> None:
        """Judge the values at the end."""
        for number in range(self._items):
            key = f"item-{number}"
            self._judge(key, found.get(key), f"the final strong scan found {found.get(key)}")

    def _choose_key(self) -> str:
        if not self._items or (self._items < ITEMS_MAX and self._random.random() < NEW_ITEM_CHANCE):
            self._items += 1
            return f"item-{self._items - 1}"
        return f"item-{self._random.randrange(self._items)}"

    def _judge(self, key: str, found: int | None, observation: object) -> None:
        """Record a lost write if the item must not have the value `found`. `observation` says how it was read."""
        if found not in self._ledger.allowed(key):
            summary = f"{key} is {found or 'missing'}, not {self._ledger.acknowledged.get(key, 'missing')}"
            self._lost.violate(summary, self.last_puts.get(key, "no put was acknowledged"), observation)


class CounterClient:
    """A client that increments a counter. After an uncertain add it moves to another, so that checks stay exact."""

    def __init__(self, caller: WorkloadCaller, table: str, lost: CheckEvidence, doubled: CheckEvidence) -> None:
        self._caller = caller
        self._table = table
        self._lost = lost
        self._doubled = doubled
        self._ledger = Ledger()
        self._last_adds: dict[str, deque[ItemOperation]] = {}
        self._wrong: set[str] = set()
        self._number = 0

    def step(self) -> None:
        """Increment the counter, and check its previous value against the increments so far."""
        key = f"counter-{self._number}"
        adds = self._last_adds.setdefault(key, deque(maxlen=SHOWN_ADDS))
        request = {
            "TableName": self._table,
            "Key": key_of(key),
            "UpdateExpression": "ADD n :one",
            "ExpressionAttributeValues": {":one": {"N": "1"}},
            "ReturnValues": "ALL_OLD",
        }
        for attempt in self._caller.attempts("UpdateItem", lambda: request):
            add = attempt.operation("counter", "add", key, 1)
            adds.append(add)
            if attempt.done:
                add.found = number_in(attempt.response.get("Attributes")) or 0
                self._judge(key, add.found)
                self._ledger.added[key] += 1
                self._lost.count()
                self._doubled.count()
            elif attempt.done is None:
                self._ledger.perhaps_added[key] += 1
        if self._ledger.perhaps_added[key] or key in self._wrong:
            self._number = (self._number + 1) % COUNTERS_MAX

    def audit(self, found: Mapping[str, int | None]) -> None:
        """Judge the sums at the end."""
        for key in self._last_adds:
            self._judge(key, found.get(key) or 0, f"the final strong scan found {found.get(key)}")

    def _judge(self, key: str, found: int, *observations: str) -> None:
        """Record a lost or doubled write if the counter is out of bounds, but only once for each counter."""
        low, high = self._ledger.bounds(key)
        if not low <= found <= high and key not in self._wrong:
            self._wrong.add(key)
            summary = f"{key} is {found} after {low} acknowledged and {high - low} uncertain adds"
            evidence = self._lost if found < low else self._doubled
            evidence.violate(summary, *self._last_adds[key], *observations)
