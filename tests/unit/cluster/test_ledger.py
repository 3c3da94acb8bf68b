"""The ledger's rows move as its diagram says, and attempts that were left are brought to their end."""

import pytest

from tests.support.fakes.router_tables import Catalog, on_demand
from tests.support.samples.ledger import ITEMS, NOW, ONE, PAYLOAD, A, B, LedgerPartition
from tests.support.samples.transactions import identity
from trizone.cluster import ledger
from trizone.cluster.catalog.topology import CatalogTable, CatalogUpdate, Topology
from trizone.cluster.ledger import ItemLocation, Row
from trizone.cluster.settlement import finish_calls, settle
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import row_key, split_hashes
from trizone.dynamo.values import load
from trizone.storagenode.state.writes.evaluation import OldItem, decide_update


@pytest.fixture
def partition() -> LedgerPartition:
    return LedgerPartition()


def test_a_later_attempt_learns_which_one_committed(partition: LedgerPartition) -> None:
    assert partition.commit() is None
    assert partition.row() == Row(ONE, A, PAYLOAD, ITEMS, (5, 0), at_ms=NOW, version=1)
    in_the_way = partition.commit()
    assert in_the_way is not None
    assert in_the_way.attempt == A, "a coordinator that asks again finds its own attempt"


def test_one_attempt_alone_is_committed(partition: LedgerPartition) -> None:
    partition.commit()
    in_the_way = partition.commit(B)
    assert in_the_way is not None
    assert (in_the_way.attempt, in_the_way.payload, in_the_way.sizes) == (A, PAYLOAD, (5, 0))


def test_a_committed_attempt_is_not_refused_and_others_are(partition: LedgerPartition) -> None:
    partition.commit()
    assert partition.refuse() is not None
    assert partition.refuse(B) is None
    row = partition.row()
    assert row is not None
    assert (row.attempt, row.refused) == (A, frozenset({B}))


def test_a_refused_attempt_is_never_committed_and_another_one_may_be(partition: LedgerPartition) -> None:
    assert partition.refuse() is None
    in_the_way = partition.commit()
    assert in_the_way is not None
    assert (in_the_way.attempt, in_the_way.refused) == (b"", frozenset({A}))
    assert partition.commit(B) is None
    in_the_way = partition.commit()
    assert in_the_way is not None
    assert in_the_way.attempt == B


def test_a_token_is_free_again_after_ten_minutes() -> None:
    row = Row(ONE, A, PAYLOAD, at_ms=NOW)
    assert not row.expired(NOW + ledger.ROW_MS)
    assert row.expired(NOW + ledger.ROW_MS + 1)


def test_a_row_is_forgotten_only_as_it_was_read(partition: LedgerPartition) -> None:
    partition.refuse()
    row = partition.row()
    assert row is not None
    partition.commit(B)
    partition.do(ledger.forget(row))
    row = partition.row()
    assert row is not None
    partition.do(ledger.forget(row))
    assert partition.row() is None


def with_ledger() -> Topology:
    table = CatalogTable(ledger.ledger_table(0.0), 1)
    return Topology().with_update(CatalogUpdate("test", 1, 0, 1, tables=(table,)))


@pytest.mark.parametrize("before", ["nothing", "committed", "refused", "another", "another after it"])
async def test_an_attempt_left_in_any_state_is_resolved(partition: LedgerPartition, before: str) -> None:
    if before == "committed":
        partition.commit()
    if before in ("refused", "another after it"):
        partition.refuse()
    if before.startswith("another"):
        partition.commit(B)
    committed = await settle(partition, with_ledger(), ONE, A, NOW)
    assert committed is (before == "committed")
    assert await settle(partition, with_ledger(), ONE, A, NOW) is committed
    if not committed:
        assert partition.commit() is not None, "what was settled is not committed any more"
    row = partition.row()
    assert row is not None
    assert row.attempt == {"committed": A, "another": B, "another after it": B}.get(before, b"")


def test_participants_are_told_by_partition() -> None:
    topology = Catalog(on_demand()).topology  # a table of two partitions
    (low, _), (_, high) = split_hashes(2)
    table = next(iter(topology.tables))
    items = [
        ItemLocation(table, low + b"a"),
        ItemLocation(table, high + b"b"),
        ItemLocation(table, low + b"c"),
        ItemLocation(99, low),
    ]
    calls = finish_calls(topology, A, items, commit=True)
    assert [list(call.operation.keys) for call in calls] == [[low + b"a", low + b"c"], [high + b"b"]]  # type: ignore[union-attr]


def test_a_write_that_was_done_before_and_is_not_told_of_any_longer_is_not_taken_for_refused() -> None:
    reply = storage_pb2.Reply(failure=storage_pb2.Failure(type="InternalServerError", message="done before"))
    with pytest.raises(ApiError, match="done before"):
        ledger.conflicting_row(reply)


OTHER = identity("other payload")


def test_a_claimed_token_refuses_other_payloads_for_ten_minutes():
    partition = LedgerPartition()
    assert partition.do(ledger.claim(ONE, OTHER, NOW)) is None
    assert partition.do(ledger.claim(ONE, PAYLOAD, NOW + 600_000)).rejects(PAYLOAD, NOW + 600_000)
    assert partition.do(ledger.add_claims(ONE, PAYLOAD, -1)).claims == 1
    assert partition.commit().rejects(PAYLOAD, NOW)
    assert partition.commit(now=NOW + 600_001) is None


def test_a_token_is_free_when_every_claim_is_released():
    partition = LedgerPartition()
    partition.do(ledger.claim(ONE, OTHER, NOW))
    partition.do(ledger.add_claims(ONE, OTHER, 1))
    for _ in range(2):
        assert partition.do(ledger.claim(ONE, PAYLOAD, NOW)) is not None
        partition.do(ledger.add_claims(ONE, OTHER, -1))
    assert partition.do(ledger.claim(ONE, PAYLOAD, NOW)) is None


def test_a_claim_never_changes_a_decision():
    partition = LedgerPartition()
    partition.refuse(A)
    partition.do(ledger.claim(ONE, PAYLOAD, NOW))
    assert partition.commit(A).refused == {A}
    assert partition.commit(B) is None
    assert partition.do(ledger.claim(ONE, OTHER, NOW + 10**7)).attempt == B


@pytest.mark.parametrize(
    ("put", "update", "arguments"),
    [
        (ledger.first_commit, ledger.commit, (ONE, A, PAYLOAD, ITEMS, (5, 0), NOW)),
        (ledger.first_claim, ledger.claim, (ONE, PAYLOAD, NOW)),
    ],
)
def test_a_first_row_equals_the_updates_row_and_never_replaces_one(put, update, arguments) -> None:
    by_put, by_update, refused = LedgerPartition(), LedgerPartition(), LedgerPartition()
    assert by_put.do(put(*arguments)) is by_update.do(update(*arguments)) is None
    assert by_put.row() == by_update.row()
    refused.refuse()
    assert refused.do(put(*arguments)) is not None
    assert refused.row().refused == {A}


@pytest.mark.parametrize("now", [0, 7, NOW, NOW + 10, NOW + 123])
@pytest.mark.parametrize("count", [1, 2, 3, 100])
def test_a_first_row_has_the_bytes_and_size_that_the_update_would_store(now, count):
    commit = (ONE, A, PAYLOAD, (ITEMS * 50)[:count], [9] * count, now)
    for put, update in (
        (ledger.first_commit(*commit), ledger.commit(*commit)),
        (ledger.first_claim(ONE, PAYLOAD, now), ledger.claim(ONE, PAYLOAD, now)),
    ):
        stored, table = decide_update(update, OldItem(None, 0)), ledger.ledger_table(0.0)
        assert (put.item, put.size) == (stored.body, stored.size)
        assert put.key == row_key(table.keys, table.attribute_types, load(put.item))
