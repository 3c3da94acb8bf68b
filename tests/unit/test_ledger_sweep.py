"""Expired rows leave the ledger as fast as they can be deleted."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from tests.unit.test_ledger import NOW, PAYLOAD, LedgerPartition
from tests.unit.transaction_samples import identity
from trizone.cluster import ledger
from trizone.storagenode.storage.memory_store import MemoryStore
from trizone.storagenode.upkeep.settling import SLICE_ROWS, Settling

ROWS = 2 * SLICE_ROWS + 10


@pytest.mark.parametrize(("age_s", "left"), [(599, ROWS), (602, 0)])
async def test_one_sweep_clears_a_backlog_and_spares_rows_in_use(age_s, left):
    store, table, started = MemoryStore(), ledger.ledger_table(0.0), []
    partition = LedgerPartition(store)
    for number in range(ROWS):
        partition.do(ledger.claim(identity(str(number)), PAYLOAD, NOW))
    hosted = SimpleNamespace(
        partition_id=1, owns_keys=True, store=store, partition=SimpleNamespace(schema=table, marks={})
    )
    clock = SimpleNamespace(wall=lambda: NOW / 1000 + age_s, boottime=lambda: 0.0)
    topology = SimpleNamespace(internal_table=lambda _: table)

    async def call(delete):
        partition.do(delete.operation)

    Settling(
        clock, SimpleNamespace(start=started.append), [hosted], lambda: topology, SimpleNamespace(call=call)
    ).sweep()
    for work in started:
        await work
    assert len(list(store.scan(b"", b""))) == left
