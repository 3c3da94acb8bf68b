"""The clients that write and read one item at the same time, to see whether strong reads are linearizable."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import count
from typing import Any

from trizone.scenario.checkers.history import ItemOperation
from trizone.scenario.checkers.linearizability import Undecided, check_item, without_open_puts
from trizone.scenario.checks import CheckEvidence
from trizone.scenario.workload.caller import WorkloadCaller
from trizone.scenario.workload.tables import key_of, number_in

OPERATIONS_MAX = 300
"""After this many operations the clients move to a new item, and the old one's history is checked and discarded."""


@dataclass
class _Register:
    """One item, with its history and the number of calls in progress on it."""

    key: str
    operations: list[ItemOperation] = field(default_factory=list)
    open_calls: int = 0


class RegisterClients:
    """The writers and readers of the item. Any number of threads may `put` and `get`, each under its own name."""

    def __init__(self, caller: WorkloadCaller, table: str, evidence: CheckEvidence) -> None:
        self._caller = caller
        self._table = table
        self._evidence = evidence
        self._values = count(1)
        self._keys = (f"register-{number}" for number in count())
        self._current = _Register(next(self._keys))
        self._lock = threading.Lock()

    def put(self, client: str) -> None:
        """Write the item. Each attempt has a value of its own, so that a read tells which one it saw."""
        values = []

        def request() -> dict[str, Any]:
            values.append(next(self._values))
            return {"TableName": self._table, "Item": key_of(register.key) | {"n": {"N": str(values[-1])}}}

        with self._register() as register:
            for attempt in self._caller.attempts("PutItem", request):
                if attempt.done is not False:  # it succeeded (True), or its outcome is unknown (None)
                    register.operations.append(attempt.operation(client, "put", register.key, values[-1]))

    def get(self, client: str) -> None:
        """Read the item with strong consistency."""
        with self._register() as register:
            attempt = self._caller.read("GetItem", TableName=self._table, Key=key_of(register.key), ConsistentRead=True)
            if attempt.done:
                get = attempt.operation(client, "get", register.key)
                get.found = number_in(attempt.response.get("Item"))
                register.operations.append(get)

    def audit(self) -> None:
        """Judge the last item, once the clients have stopped."""
        self._judge(self._current)

    @contextmanager
    def _register(self) -> Iterator[_Register]:
        """Yield the current item for one call. The last call to finish on a retired item checks its history."""
        with self._lock:
            register = self._current
            register.open_calls += 1
            if len(register.operations) >= OPERATIONS_MAX:
                self._current = _Register(next(self._keys))
        yield register
        with self._lock:
            register.open_calls -= 1
            is_complete = not register.open_calls and register is not self._current
        if is_complete:
            self._judge(register)

    def _judge(self, register: _Register) -> None:
        """Check that the item's history is linearizable, and record the result."""
        try:
            # Puts of unknown outcome are first dropped, or given an end if they were read, to keep the search small.
            # The search returns None if it finds a valid order, and otherwise the evidence that there is none.
            if stuck := check_item(list(without_open_puts(register.operations))):
                self._evidence.violate(f"no order fits the operations on {register.key}", stuck)
        except Undecided as error:
            self._evidence.doubt(f"{register.key}: {error}")
        self._evidence.count(sum(each.kind == "get" for each in register.operations))
