"""Batches in one partition: what can be done is done, each write on its own, in one entry."""

import pytest

from tests.support.samples.partition import INDEXED, TABLE, Leader, item, key, leader_with_an_item
from tests.support.samples.transactions import add, batch, finish, prepare
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.codec import CorruptItem
from trizone.dynamo.item import item_size
from trizone.dynamo.table import Table
from trizone.storagenode.state.writes.decisions import Answer, Propose, Repeat
from trizone.storagenode.storage.store import WriteBatch


def results_of(decision: object) -> list[str]:
    """Of each write the type of its failure, empty if it is done."""
    assert isinstance(decision, Propose | Answer)
    assert isinstance(decision.reply, storage_pb2.TransactReply)
    return [""] * len(decision.reply.old_sizes) or [each.failure.type for each in decision.reply.results]


@pytest.fixture
def leader() -> Leader:
    """A partition that holds the item a 1."""
    return leader_with_an_item()


def test_all_writes_of_a_batch_are_one_entry(leader: Leader) -> None:
    before = leader.position
    decision = leader.decide(batch(item("b", 1), item("c", 1), delete=(("a", 1),), operation_id=9))
    assert leader.position == before + 1
    assert isinstance(decision, Propose)
    assert decision.reply.old_sizes == [0, 0, item_size(item("a", 1, n={"N": "1"}))]
    leader.apply()
    assert [leader.get(*row) for row in (("a", 1), ("b", 1), ("c", 1))] == [None, item("b", 1), item("c", 1)]
    assert leader.partition.statistics().items == 2


def test_an_item_that_a_transaction_holds_stops_only_itself(leader: Leader) -> None:
    leader.decide(prepare(add("a", 1, 1), operation_id=9, attempt="x"))
    decision = leader.decide(batch(item("b", 1), item("a", 1), operation_id=10))
    assert isinstance(decision, Propose)
    assert results_of(decision) == ["", "TransactionConflictException"]
    leader.decide(finish("x", ("a", 1), commit=True))
    leader.apply()
    assert leader.get("a", 1) == item("a", 1, n={"N": "2"})
    assert leader.get("b", 1) == item("b", 1)


def test_a_batch_that_changes_nothing_is_answered_without_an_entry(leader: Leader) -> None:
    before = leader.position
    decision = leader.decide(batch(delete=(("y", 1), ("z", 1)), operation_id=9))
    assert isinstance(decision, Answer)
    assert decision.after == 0
    assert leader.position == before
    leader.decide(batch(delete=(("a", 1), ("z", 1)), operation_id=10))
    in_flight = leader.decide(batch(delete=(("a", 1),), operation_id=11))
    assert isinstance(in_flight, Answer)
    assert in_flight.after == before + 1, "it rests on the delete that is not applied yet"


def test_a_batch_that_changed_nothing_changes_nothing_when_it_comes_again(leader: Leader) -> None:
    request = batch(delete=(("b", 1), ("c", 1)), operation_id=9)
    first = leader.decide(request)
    leader.put(item("b", 1))
    leader.apply()
    assert leader.decide(request) == first
    assert leader.get("b", 1) == item("b", 1)
    request.operation_id = 10
    assert isinstance(leader.decide(request), Propose)


@pytest.mark.parametrize("applied", [False, True])
def test_a_retry_is_the_same_request(leader: Leader, applied: bool) -> None:
    request = batch(item("b", 1), delete=(("a", 1),), operation_id=9)
    first = leader.decide(request)
    assert isinstance(first, Propose)
    if applied:
        leader.apply()
    again = leader.decide(request)
    if applied:
        assert isinstance(again, Repeat)
        assert again.position == leader.position
    else:
        assert isinstance(again, Answer)
        assert again.reply == first.reply
        assert again.after == leader.position
        assert again.after == leader.position


def test_members_of_one_item_collection_share_its_room() -> None:
    leader = Leader(table=INDEXED, item_collection_bytes_max=1_000)
    decision = leader.decide(batch(*(item("a", number, c={"S": "x" * 400}) for number in range(3)), operation_id=9))
    types = results_of(decision)
    full = types.index("ItemCollectionSizeLimitExceededException")
    assert full > 0
    assert types[:full] == [""] * full
    leader.apply()
    assert leader.partition.statistics().items == full


@pytest.mark.parametrize("table", [TABLE, INDEXED], ids=["plain", "indexed"])
def test_a_damaged_row_fails_the_whole_batch_and_leaves_nothing_in_flight(table: Table) -> None:
    leader = Leader(table=table)
    leader.put(item("a", 1))
    leader.apply()
    damaged = leader.store.get(key("a", 1))
    assert damaged is not None
    leader.store.write(WriteBatch(leader.store.applied(), {key("a", 1): damaged[:-1] + b"?"}))
    with pytest.raises(CorruptItem):
        leader.decide(batch(item("b", 1), item("a", 1), operation_id=9))
    found, depends_on = leader.partition.items.current(key("b", 1))
    assert (found.stored, depends_on) == (None, 0)
