"""Puts and updates that came together share an entry, and each stays a request of its own."""

import struct
from random import Random

import pytest

from tests.support.samples.partition import INDEXED, TABLE, Leader, item, key, leader_with_an_item, outline, put, update
from tests.support.samples.schemas import FOLLOWED
from tests.support.samples.transactions import add, batch, prepare
from trizone.cluster.requests.writes import GROUP_BYTES_MAX
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.codec import CorruptItem, encode
from trizone.dynamo.item import item_size
from trizone.dynamo.values import Item, dump
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.writes.decisions import Answer, Propose, Repeat
from trizone.storagenode.state.writes.deduplication import reply_from
from trizone.storagenode.state.writes.pipeline import WriteRun
from trizone.storagenode.storage.store import WriteBatch


def together(*requests: storage_pb2.Request) -> storage_pb2.Request:
    """These requests as one: puts first, then updates."""
    puts = [request.put for request in requests if request.HasField("put")]
    updates = [request.update for request in requests if request.HasField("update")]
    writes = storage_pb2.Writes(
        operation_ids=[request.operation_id for request in requests],
        keys=[write.key for write in puts + updates],
        items=[put.item for put in puts],
        sizes=[put.size for put in puts],
        actions=[storage_pb2.Action(update=update) for update in updates],
    )
    return storage_pb2.Request(writes=writes, count=len(requests), request_id=" " * (len(requests) - 1))


def count(name: str, operation_id: int, by: int = 1) -> storage_pb2.Request:
    """Add to an item's n."""
    return update(name, 1, "ADD n :by", {":by": {"N": str(by)}}, operation_id=operation_id)


def reply_in(decision: object) -> storage_pb2.WriteReply:
    """To a single write that goes ahead."""
    assert isinstance(decision, Propose)
    assert isinstance(decision.reply, storage_pb2.WriteReply)
    return decision.reply


@pytest.fixture
def leader() -> Leader:
    """A partition that holds the item a 1."""
    return leader_with_an_item()


def test_puts_that_came_together_are_one_entry(leader: Leader) -> None:
    before = leader.position
    new = item("a", 1, longer={"S": "than before"}), item("b", 1)
    decision = leader.decide(together(*(put(each, operation_id=id_) for id_, each in enumerate(new, 11))))
    assert isinstance(decision, Propose)
    assert list(decision.reply.old_sizes) == [item_size(item("a", 1, n={"N": "1"})), 0]
    assert leader.position == before + 1
    leader.apply()
    assert [leader.get("a", 1), leader.get("b", 1)] == list(new)
    assert leader.partition.statistics().items == 2
    assert leader.partition.statistics().size == sum(map(item_size, new))


@pytest.mark.parametrize("applied", [False, True])
def test_each_of_them_is_answered_as_before_when_it_comes_again(leader: Leader, applied: bool) -> None:
    requests = [put(item("b", 1), operation_id=11), count("a", 12), count("c", 13)]
    leader.decide(together(*requests))
    if applied:
        leader.apply()
    size = item_size(item("a", 1, n={"N": "1"}))
    sizes = (0, item_size(item("b", 1))), (size, size), (0, size)
    for request, (old_size, new_size) in zip(requests, sizes, strict=True):
        again = leader.decide(request)
        if applied:
            assert isinstance(again, Repeat)
            assert again.position == leader.position
            reply = reply_from(commands.decode(leader.log[-1].payload), request.operation_id)
        else:
            assert isinstance(again, Answer)
            assert again.after == leader.position
            assert isinstance(again.reply, storage_pb2.WriteReply)
            reply = again.reply
        assert reply == storage_pb2.WriteReply(old_size=old_size, new_size=new_size)


def known_before(leader: Leader) -> list[storage_pb2.Request]:
    leader.put(item("b", 1), operation_id=11)
    leader.apply()
    return [put(item("b", 1), operation_id=11), put(item("c", 1), operation_id=12)]


def under_way(leader: Leader) -> list[storage_pb2.Request]:
    leader.put(item("b", 1), operation_id=11)
    return [put(item("c", 1), operation_id=12), put(item("b", 1), operation_id=11)]


def refused_before(leader: Leader) -> list[storage_pb2.Request]:
    leader.decide(batch(delete=(("z", 1),), operation_id=11))
    return [put(item("b", 1), operation_id=11), put(item("c", 1), operation_id=12)]


def of_one_item(_: Leader) -> list[storage_pb2.Request]:
    return [put(item("b", 1), operation_id=11), put(item("b", 1, n={"N": "2"}), operation_id=12)]


def put_and_updated(_: Leader) -> list[storage_pb2.Request]:
    return [put(item("b", 1), operation_id=11), count("b", 12)]


def too_much_for_one_entry(leader: Leader) -> list[storage_pb2.Request]:
    for name in "bd":
        leader.put(item(name, 1, large={"S": "x" * (GROUP_BYTES_MAX // 2)}))
    return [count("c", 11), count("b", 12), count("d", 13), count("e", 14)]


def grown_too_much_for_one_entry(leader: Leader) -> list[storage_pb2.Request]:
    leader.put(item("b", 1, wide={"S": "x" * (GROUP_BYTES_MAX // 2)}))
    return [count("d", 11), update("b", 1, "SET twin = wide", operation_id=12), count("c", 13)]


def shrunk_too_much_for_one_entry(leader: Leader) -> list[storage_pb2.Request]:
    leader.put(item("b", 1, wide={"S": "x" * GROUP_BYTES_MAX}))
    return [put(item(name, 1), operation_id=id_) for id_, name in enumerate("bcd", 11)]


@pytest.mark.parametrize(
    ("sample", "parts"),
    [
        (known_before, [(Repeat, 1), (Propose, 1)]),
        (under_way, [(Propose, 1), (Answer, 1)]),
        (refused_before, [(Answer, 1), (Propose, 1)]),
        (of_one_item, [(Propose, 1), (Propose, 1)]),
        (put_and_updated, [(Propose, 1), (Propose, 1)]),
        (too_much_for_one_entry, [(Propose, 3), (Propose, 1)]),
        (grown_too_much_for_one_entry, [(Propose, 2), (Propose, 1)]),
        (shrunk_too_much_for_one_entry, [(Propose, 1), (Propose, 2)]),
    ],
)
def test_retries_repeated_keys_and_large_items_end_an_entry(leader, sample, parts):
    single = leader_with_an_item()
    assert outline(leader.decide_all(together(*sample(leader)))) == parts
    for request in sample(single):
        single.decide(request)
    for each in leader, single:
        each.apply()
    assert [leader.get(name, 1) for name in "abcde"] == [single.get(name, 1) for name in "abcde"]


def test_deletes_and_returned_items_share_an_entry(leader):
    leader.put(item("b", 1))
    actions = [
        {"delete": {"key": key("a", 1), "return_old": True}},
        {"delete": {"key": key("z", 1), "return_old": True}},
        {"put": put(item("b", 1, n={"N": "2"}), operation_id=0, return_old=True).put},
    ]
    request = storage_pb2.Request(
        count=3, request_id="a b c", writes={"operation_ids": [11, 12, 13], "actions": actions}
    )
    (decision,) = leader.decide_all(request)
    returned = [each.write.attributes for each in decision.reply.results]
    assert returned == [dump(item("a", 1, n={"N": "1"})), b"", dump(item("b", 1))]


def test_each_write_has_its_own_outcome_that_survives_a_restart(leader: Leader) -> None:
    leader.decide(prepare(add("a", 1, 1), operation_id=9, attempt="x"))
    leader.put(item("b", 1, n={"S": "no number"}))
    requests = [count("a", 11), count("b", 12), count("c", 13), update("d", 1, "REMOVE n", operation_id=14)]
    results = leader.decide(together(*requests)).reply.results
    assert [each.failure.type for each in results] == ["TransactionConflictException", "ValidationException", "", ""]
    leader.apply()
    assert [leader.get(name, 1) for name in "cd"] == [item("c", 1, n={"N": "1"}), None]
    restarted, command = Leader(leader.store), commands.decode(leader.log[-1].payload)
    for request, result in zip(requests, results, strict=True):
        assert restarted.decide(request) == Repeat(leader.position, request.operation_id)
        assert reply_from(command, request.operation_id) == getattr(result, result.WhichOneof("result"))


def test_writes_that_needed_no_entry_change_nothing_when_they_come_again(leader: Leader) -> None:
    requests = [update(name, 1, "REMOVE n", operation_id=id_) for id_, name in enumerate("bc", 11)]
    assert isinstance(leader.decide(together(*requests)), Answer)
    leader.put(item("c", 1, n={"N": "1"}))
    assert leader.decide(requests[1]) == Answer(storage_pb2.WriteReply(), 0)


def test_writes_to_an_indexed_table_get_the_replies_of_single_writes() -> None:
    requests = [put(item("a", number, a={"S": "x"}), operation_id=number) for number in (1, 2)]
    results, single = Leader(table=INDEXED).decide(together(*requests)).reply.results, Leader(table=INDEXED)
    assert [each.write for each in results] == [reply_in(single.decide(request)) for request in requests]


def test_a_group_entry_of_the_first_release_is_applied_and_answers_retries(leader: Leader) -> None:
    request, position = put(item("b", 1), operation_id=11), leader.position + 1
    row, size = request.put.key, request.put.size
    stored = encode(row, request.put.item, (0, 0, size, 1, position))
    payload = struct.pack("<BBQIHI", 1, 3, 11, 0, len(row), len(stored)) + row + stored
    leader.partition.apply([Entry(1, position, payload, NORMAL)])
    assert leader.get("b", 1) == item("b", 1)
    assert leader.decide(request) == Repeat(position, 11)
    assert reply_from(commands.decode(payload), 11) == storage_pb2.WriteReply(new_size=size)


def test_a_damaged_row_ends_the_entry_and_leaves_nothing_of_its_write_in_flight(leader: Leader) -> None:
    damaged = leader.store.get(key("a", 1))
    assert damaged is not None
    leader.store.write(WriteBatch(leader.store.applied(), {key("a", 1): damaged[:-1] + b"?"}))
    group = together(*[put(item(name, 1), operation_id=id_) for id_, name in enumerate("bac", 11)])
    assert outline([leader.decide(group)]) == [(Propose, 1)]
    with pytest.raises(CorruptItem):
        leader.decide(group, first=1)
    assert leader.partition.items.current(key("c", 1))[0].stored is None
    assert isinstance(leader.decide(group, first=2), Propose)


@pytest.mark.parametrize("seed", range(20))
def test_grouped_writes_end_as_if_decided_one_by_one(seed: int) -> None:
    random = Random(seed)
    grouped, single = Leader(), Leader()
    operation_id = 0
    for _ in range(30):
        names = random.sample("abcdefgh", random.randint(2, 6))
        puts = random.randint(0, len(names))
        new: list[Item] = [item(name, 1, text={"S": "x" * random.randrange(50)}) for name in names[:puts]]
        requests = [put(each, operation_id=operation_id + number) for number, each in enumerate(new, 1)]
        requests += [count(name, operation_id + at, random.randrange(200)) for at, name in enumerate(names, 1)][puts:]
        operation_id += len(names)
        decision = grouped.decide(together(*requests))
        assert isinstance(decision, Propose)
        replies = [reply_in(single.decide(request)) for request in requests]
        assert [reply.old_size for reply in replies] == list(decision.reply.old_sizes)
        assert [reply.new_size for reply in replies] == list(decision.reply.new_sizes)
        if random.random() < 0.5:
            for leader in (grouped, single):
                leader.apply()
    for leader in (grouped, single):
        leader.apply()
    assert grouped.partition.statistics() == single.partition.statistics()
    assert [grouped.get(name, 1) for name in "abcdefgh"] == [single.get(name, 1) for name in "abcdefgh"]


@pytest.mark.parametrize("table", [TABLE, FOLLOWED, INDEXED])
@pytest.mark.parametrize("seed", range(5))
def test_the_shortcut_for_plain_writes_decides_as_the_pipeline_does(table, seed, monkeypatch):
    def decisions():
        random, leader, made = Random(seed), Leader(table=table), []
        leader.decide(prepare(add("h", 1, 1), operation_id=9, attempt="x"))
        for _ in range(30):
            new = [item(name, 1, g={"S": "x" * random.randrange(1, 50)}) for name in random.choices("abcdefgh", k=2)]
            ids = random.sample(range(10, 1000), 4)
            puts = [put(each, operation_id=ids.pop()) for each in new[: random.randrange(3)]]
            updates = [count(name, ids.pop()) for name in random.choices("abcdefgh", k=2 - len(puts) // 2)]
            if random.random() < 0.2:
                updates[-1].update.return_values = storage_pb2.Update.ALL_NEW
            elif random.random() < 0.3:  # fails if g is a string, and else gives an index a key of the wrong type
                updates[-1] = update("a", 1, "ADD g :by", {":by": {"N": "1"}}, operation_id=ids[0] + 1000)
            request = together(*puts, *updates[: 3 - len(puts) - random.randrange(2)])
            request.brief = random.random() < 0.7
            made += leader.decide_all(request)
        return made

    with_shortcut = decisions()
    monkeypatch.setattr(WriteRun, "_plain_writes", lambda *_: None)
    assert decisions() == with_shortcut
