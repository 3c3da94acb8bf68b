"""Runs the clients of a scenario's built-in workload in threads, then reads their tables and checks the data.

The put and counter clients detect lost and doubled writes. The register clients share one item, to test strong reads.
The bank clients move money in transactions, each of which also writes a *receipt* item. All report to a
`CheckEvidence`, whose `violate` fails its check, and whose `doubt` leaves the check undecided.
"""

import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Self

from trizone.dynamo.errors import ApiError
from trizone.scenario.checkers.indexes import wrong_rows
from trizone.scenario.checks import CheckEvidence, ScenarioCheck
from trizone.scenario.chronicle import Chronicle
from trizone.scenario.definition import Expectations
from trizone.scenario.threads import RepeatingThread
from trizone.scenario.workload.caller import WorkloadCaller
from trizone.scenario.workload.registers import RegisterClients
from trizone.scenario.workload.tables import INDEX, WorkloadTables, key_of, number_in
from trizone.scenario.workload.transfers import BankClients
from trizone.scenario.workload.writes import CounterClient, PutClient
from trizone.toolkit.client.dynamo_client import DynamoClient
from trizone.toolkit.terminal.text import counted

PAUSE_LIMIT_S = 10.0
"""The longest acceptable wait for a read or a write, unless the scenario sets its own."""
GRACE_S = 15.0
"""At the end, the time for open calls to succeed."""
AUDIT_TIMEOUT_S = 30.0
"""The time for the tables to become readable, and again for the index to converge."""
POLL_S = 0.25


class BuiltInWorkload:
    """The set of clients, which run during the `with` block. Call `finish` and then `checks` before it ends."""

    def __init__(self, router: DynamoClient, tables: WorkloadTables, chronicle: Chronicle) -> None:
        self._tables = tables
        self._chronicle = chronicle
        self._caller = WorkloadCaller(router, chronicle)
        self._reader = DynamoClient(router.endpoint, router.variables, interactive=True)
        self._lost = CheckEvidence("lost_writes", "nothing acknowledged is lost", "write")
        self._doubled = CheckEvidence("doubled_writes", "nothing is applied twice", "increment")
        self._reads = CheckEvidence("strong_reads", "strong reads are linearizable", "read")
        self._whole = CheckEvidence("transactions", "transactions are whole", "transfer")
        self._index = CheckEvidence("indexes", "the index converges", "row")
        self._puts = PutClient(self._caller, tables.items, self._lost)
        self._counters = CounterClient(self._caller, tables.items, self._lost, self._doubled)
        self._registers = RegisterClients(self._caller, tables.items, self._reads)
        self._bank = BankClients(self._caller, tables, self._whole)

    def __enter__(self) -> Self:
        # The rates differ, so that the clients meet in ever new orders.
        steps_per_s: list[tuple[Callable[[], None], float]] = [
            (self._puts.step, 31),
            (self._counters.step, 23),
            (partial(self._registers.put, "writer-1"), 13),
            (partial(self._registers.put, "writer-2"), 11),
            (partial(self._registers.get, "reader-1"), 29),
            (partial(self._registers.get, "reader-2"), 19),
            (self._bank.transfer, 7),
            (self._bank.look, 5),
            (self._browse, 4),
        ]
        self._threads = [RepeatingThread(step, 1 / rate) for step, rate in steps_per_s]
        return self

    def __exit__(self, *_: object) -> None:
        for thread in self._threads:
            thread.stop()
        self._caller.close()
        self._reader.close()

    def finish(self) -> None:
        """Let each client end its call, and stop."""
        self._caller.deadline = self._chronicle.now() + GRACE_S
        for thread in self._threads:
            thread.stop()
        for thread in self._threads:
            thread.finish()

    def checks(self, expect: Expectations) -> Iterator[ScenarioCheck]:
        """Read the tables, and yield all checks. `expect` only sets limits: the data is always checked."""
        self._registers.audit()
        _audit(self._audit_items, self._lost, self._doubled)
        _audit(self._audit_books, self._whole)
        _audit(self._audit_index, self._index)
        yield from (each.check() for each in (self._lost, self._doubled, self._reads, self._whole, self._index))
        write_limit_s = expect.write_pause_under or PAUSE_LIMIT_S
        yield self._caller.pause_check("write", write_limit_s)
        yield self._caller.pause_check("read", expect.read_pause_under or max(PAUSE_LIMIT_S, write_limit_s))
        allowed = expect.abandoned_max or 0
        abandoned = self._caller.abandoned
        expected = f"at most {counted(allowed, 'call')} abandoned"
        yield ScenarioCheck("abandoned", abandoned <= allowed, expected, f"{abandoned} of {self._caller.calls}")

    def _browse(self) -> None:
        """Send a Query and a BatchGetItem, so that faults on such requests have something to hit. Ignore the data."""
        table = self._tables.items
        shelf = {"KeyConditionExpression": "shelf = :shelf", "ExpressionAttributeValues": {":shelf": {"N": "1"}}}
        self._caller.read("Query", TableName=table, IndexName=INDEX, Limit=5, **shelf)
        self._caller.read("BatchGetItem", RequestItems={table: {"Keys": [key_of("item-0"), key_of("item-1")]}})

    def _scan(self, **how: Any) -> Iterator[tuple[str, dict[str, Any]]]:
        for item in self._reader.listed("Scan", "Items", "Key", TableName=self._tables.items, Limit=2_000, **how):
            yield item["id"]["S"], item

    def _audit_items(self) -> None:
        """Check the final items and counters for lost and doubled writes."""
        found = {key: number_in(item) for key, item in self._scan(ConsistentRead=True)}
        self._puts.audit(found)
        self._counters.audit(found)

    def _audit_books(self) -> None:
        """Check the final balances against the receipts that the transfers wrote."""
        accounts = self._bank.settled_accounts(self._reader)
        keys = [key for key, _ in self._scan(ConsistentRead=True)]
        # A scan is no snapshot. Reading the accounts again shows whether a late transfer took effect meanwhile.
        if accounts == self._bank.settled_accounts(self._reader):
            self._bank.audit(accounts, keys)
        else:
            self._whole.doubt("the accounts changed while the receipts were read")

    def _audit_index(self) -> None:
        """Wait for the index to match its table, and record the differences that remain."""
        deadline = time.monotonic() + AUDIT_TIMEOUT_S
        while True:
            wanted = self._rows(ConsistentRead=True)
            found = self._rows(IndexName=INDEX)
            if wanted == found or time.monotonic() > deadline:
                break
            time.sleep(POLL_S)
        self._index.count(len(wanted))
        for key, kind in wrong_rows(wanted, found):
            self._index.violate(
                f"after {AUDIT_TIMEOUT_S:g} s, the index {kind} at {key}",
                self._puts.last_puts.get(key, "no put was acknowledged"),
                f"the table has {wanted.get(key, 'nothing')}, and the index {found.get(key, 'nothing')}",
            )

    def _rows(self, **how: Any) -> dict[str, list[str]]:
        """Scan the table or the index, and describe the rows that have the index's key, `shelf`.

        Each item gets a list, because a faulty index may hold it under two keys.
        """
        rows = defaultdict(list)
        for key, item in self._scan(**how):
            if "shelf" in item:
                rows[key].append(f"{number_in(item)} on shelf {item['shelf']['N']}")
        return rows


def _audit(judge: Callable[[], None], *concerned: CheckEvidence) -> None:
    """Call `judge` until its reads succeed, or else leave the checks undecided."""
    deadline = time.monotonic() + AUDIT_TIMEOUT_S
    while True:
        try:
            return judge()
        except ApiError as error:
            if error.type == "ResourceNotFoundException" or time.monotonic() > deadline:
                for evidence in concerned:
                    evidence.doubt(f"the final read failed with {error.type}")
                return None
        time.sleep(POLL_S)
