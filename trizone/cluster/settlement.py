"""Transaction recovery: lets any process finish an attempt that a coordinator left behind. Pure.

A transaction over several partitions, its *participants*, uses two-phase commit. An *attempt* is one run of it by a
router, the *coordinator*, and locks items with *marks*. Its outcome is decided in the *ledger*, an internal table with
a row for each transaction (ledger.py). The row names the committed attempt (`attempt`), the aborted ones (`refused`),
and the one whose coordinator last gave a sign of life (`alive`).

A storage node with an old mark calls `settle` to learn or force the outcome. `finish` delivers an outcome.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

from trizone.cluster import ledger
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.ledger import ItemLocation, Row, conflicting_row, ledger_call, row_of
from trizone.cluster.requests.call import Call, PartitionSplitError, StalePlanError
from trizone.cluster.requests.partition_map import RoutingView
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, internal

TRIES_MAX = 10
"""Retries when an attempt changes concurrently. Each change brings it one step closer to its outcome."""


class SettlementCaller(RoutingView, Protocol):
    """The awaitable methods of the request executor."""

    async def call(self, call: Call) -> storage_pb2.Reply:
        """The reply, never a refusal. Raises ApiError."""
        ...

    async def call_all(self, calls: Sequence[Call]) -> list[storage_pb2.Reply | ApiError]:
        """The result of each call, in order."""
        ...


async def settle(
    caller: SettlementCaller,
    topology: Topology,
    transaction: bytes,
    attempt: bytes,
    now_ms: int,
    is_news: Callable[[Row], bool] = lambda _: False,
) -> bool | None:
    """Return whether the attempt was committed. An undecided one is aborted for good, unless its coordinator lives.

    `is_news(row)` says whether the row has changed since the caller last saw it. If so, its sign of life is fresh: the
    attempt stays undecided, and the result is None.

    Raises ApiError if the ledger is unavailable.
    """
    table = topology.internal_table(ledger.PURPOSE)
    if table is None:
        raise internal("The ledger of transactions is not known here yet")
    for _ in range(TRIES_MAX):
        row = row_of((await caller.call(ledger_call(table, ledger.look(transaction)))).item.item)
        if row is not None and attempt in row.refused:
            return False
        if row is not None and row.attempt == attempt:
            return True
        if row is not None and row.alive == attempt and is_news(row):
            return None
        # Without a conflicting row the abort is stored. With one, the coordinator was faster: read the row again.
        if conflicting_row(await caller.call(ledger_call(table, ledger.refuse(transaction, attempt, now_ms)))) is None:
            return False
    raise internal("The transaction goes on changing")


async def finish(caller: SettlementCaller, attempt: bytes, items: Sequence[ItemLocation], *, commit: bool) -> None:
    """Send the attempt's outcome to the participants, and return once all have committed it. The children
    of a participant that has split hold its marks, and get the outcome in its place.

    Raises ApiError if one does not reply; it may or may not have received the outcome.
    """
    while True:
        topology = caller.topology
        results = await caller.call_all(finish_calls(topology, attempt, items, commit=commit))
        has_split = False
        for result in results:
            if isinstance(result, ApiError):
                if not isinstance(result, StalePlanError):
                    raise result
                has_split |= isinstance(result, PartitionSplitError)
        if not has_split:
            return  # any other stale plan is for a deleted table
        if caller.topology is topology:  # the children are not known, so another round would fail in the same way
            raise PartitionSplitError


def finish_calls(topology: Topology, attempt: bytes, items: Iterable[ItemLocation], *, commit: bool) -> list[Call]:
    """One call for each partition that holds some of the items. Tables that are gone need none."""
    keys: dict[tuple[int, int], list[bytes]] = {}
    for item in items:
        try:
            partition = topology.partition_for(item.table, item.key)
        except LookupError:
            continue
        keys.setdefault((item.table, partition.id), []).append(item.key)
    calls = []
    for (table_id, _), of_partition in keys.items():
        if (table := topology.table(table_id)) is not None:
            operation = storage_pb2.Finish(attempt=attempt, commit=commit, keys=of_partition)
            calls.append(Call(table, of_partition[0], operation))
    return calls
