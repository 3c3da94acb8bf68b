"""Which reads the waiting entries affect, against the answers that a store gives before and after it applies them."""

from itertools import product
from unittest.mock import patch

import pytest

from tests.support.samples.partition import INDEXED, Leader, item, key
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.keys import HASH_SIZE, next_key, prefix_end
from trizone.replication.messages import FIRST_OF_EPOCH, NORMAL, Entry
from trizone.storagenode.replicas.waiting_rows import Read, WaitingRows, is_confined
from trizone.storagenode.state.commands import codec, indexes, writes
from trizone.storagenode.state.query import PartitionPage
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys

Request, Query = storage_pb2.Request, storage_pb2.Query
PLACES = list(product("abc", (1, 2, 3)))


def rows_of(*payloads: bytes, kind: int = NORMAL) -> WaitingRows:
    rows = WaitingRows()
    rows.follow([Entry(1, position, each, kind) for position, each in enumerate(payloads, 1)], ReplicaKeys())
    return rows


def get(pk: str, sk: int) -> Request:
    return Request(get=storage_pb2.Get(key=key(pk, sk)))


def all_reads() -> list[Read]:
    reads = [get(*place) for place in PLACES] + [Request(query=Query())]
    reads += [[key(*one), key(*other)] for one, other in product(PLACES, PLACES)]
    for pk in "abc":
        hash_ = key(pk, 1)[:HASH_SIZE]
        reads += [Request(query=Query(start=key(pk, low), end=key(pk, high))) for low, high in ((1, 2), (1, 3), (2, 3))]
        reads += [Request(query=Query(start=key(pk, 2), end=next_key(key(pk, 3)), reverse=True))]
        reads += [Request(query=Query(start=hash_)), Request(query=Query(end=hash_))]
        reads += [Request(query=Query(start=hash_, end=prefix_end(hash_), index=index)) for index in (0, 1)]
        reads += [Request(query=Query(start=hash_ + b"w", end=hash_ + b"y", index=1))]
    return reads


def answer(leader: Leader, read: Read) -> object:
    if isinstance(read, list):
        return leader.partition.get_each(read, 1 << 20, consistent=True)
    if read.HasField("query"):
        page = PartitionPage()
        assert leader.partition.query_slice(read.query, page)
        return page.rows
    return leader.partition.get(read.get)


@pytest.mark.parametrize("deletes", [False, True])
@pytest.mark.parametrize("place", PLACES[::4])
def test_a_read_is_affected_exactly_if_its_answer_changes(place, deletes):
    leader, reads = Leader(table=INDEXED), all_reads()
    for each in PLACES:
        leader.put(item(*each, a={"S": "x"}))
    leader.apply()
    before = [answer(leader, read) for read in reads]
    decision = leader.delete(*place) if deletes else leader.put(item(*place, a={"S": "z"}))
    rows = rows_of(decision.payload)
    leader.apply()
    changed = [answer(leader, read) != old for read, old in zip(reads, before, strict=True)]
    assert [rows.affect(read) for read in reads] == changed
    assert 0 < sum(changed) < len(reads)


@pytest.mark.parametrize(
    ("payload", "affected"),
    [
        (codec.encode_write(1, key("a", 1), key("b", 1), 0, b"", tagged_id=2), "a"),
        (writes.encode_writes(writes.WritesCommand(1, [(key(pk, 1), b"", 0) for pk in "ca"], b"", [1, 2])), "ac"),
        (indexes.encode_index_write(1, 1, [indexes.IndexRowWrite(key(pk, 1), b"", 1) for pk in "bc"]), "bc"),
        (indexes.encode_read({b"reader": 1}), ""),
    ],
    ids=["write", "writes", "index rows", "checkpoint of readers"],
)
def test_an_entry_affects_the_keys_that_it_names(payload, affected):
    rows = rows_of(payload)
    assert "".join(pk for pk in "abc" if rows.affect(get(pk, 1))) == affected


def test_other_commands_and_entries_that_cannot_be_decoded_affect_every_read():
    write = codec.encode_write(1, key("a", 1), b"", 0, b"")
    prefixes = [bytes(each) for each in product((1, 2, 3), range(256))]
    confined = [each for each in prefixes if is_confined(Entry(1, 1, each, NORMAL))]
    assert len(confined) == 10
    for prefix in prefixes:
        assert rows_of(write, prefix, write).affect(get("b", 1)), prefix
    assert rows_of(write, kind=FIRST_OF_EPOCH).affect(get("b", 1))


@pytest.mark.parametrize(
    "read",
    [
        Request(statistics=storage_pb2.Statistics()),
        Request(read_stream=storage_pb2.ReadStream()),
        Request(transact_get=storage_pb2.TransactGet()),
        Request(query=Query(start=key("b", 1), end=key("b", 2), scan=1)),
        Request(query=Query(start=key("b", 1), end=key("b", 2), search=storage_pb2.Search())),
    ],
    ids=["counts", "stream", "transaction", "export", "vectors"],
)
def test_a_read_of_more_than_items_is_always_affected(read):
    assert rows_of(codec.encode_write(1, key("a", 1), b"", 0, b"")).affect(read)


def test_an_entry_is_decoded_once_however_many_reads_follow():
    rows, entries = WaitingRows(), []
    with patch.object(codec, "decode", wraps=codec.decode) as decode:
        for number in range(1, 101):
            entries.append(Entry(1, number, codec.encode_write(number, key("a", number), b"", 0, b""), NORMAL))
            rows.follow(entries, ReplicaKeys())
            assert [rows.affect(get("a", each)) for each in (1, number, number + 1)] == [True, True, False]
    assert decode.call_count == 100
