"""Blocks of sorted rows: what they store, what they count, and their fences."""

from random import Random

import pytest

from tests.support.samples.partition import INDEXED, TABLE, Leader, item, key
from trizone.cluster.blocks.rows import encode_rows
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.item import item_size
from trizone.dynamo.keys import row_key
from trizone.dynamo.values import dump
from trizone.storagenode.state.partition import Propose


def block(items, fence=1, source=0):
    rows = sorted((row_key(TABLE.keys, TABLE.attribute_types, each), item_size(each), dump(each)) for each in items)
    message = storage_pb2.Block(source=source, fence=fence)
    if rows:
        message.rows, message.first_key, message.last_key = encode_rows(rows), rows[0][0], rows[-1][0]
    return storage_pb2.Request(block=message)


def contents(leader):
    """Return the counts and the items of the table and of each local index."""
    applied = leader.partition.applied
    indexes = range(len(applied.indexes) + 1)
    rows = [[(at, codec.body_of(stored)) for at, stored in leader.store.scan(b"", b"", index=each)] for each in indexes]
    return applied.items, applied.size, applied.indexes, rows


@pytest.mark.parametrize("table", [TABLE, INDEXED], ids=["plain", "local indexes"])
@pytest.mark.parametrize("seed", range(4))
def test_blocks_store_and_count_what_puts_of_the_same_items_would(table, seed):
    """The blocks are dense and sparse, repeat, and replace rows that are applied or still in flight."""
    random, loaded, written = Random(seed), Leader(table=table), Leader(table=table)
    for fence in range(1, 13):
        first, width = random.randrange(300), random.choice((30, 400))
        numbers = random.sample(range(first, first + width), random.choice((1, 3, 30)))
        items = [item("a", number, a={"S": "x" * random.randrange(1, 50)}) for number in numbers]
        for _ in range(random.choice((1, 2))):
            loaded.decide(block(items, fence))
        for each in items:
            written.put(each)
        if random.random() < 0.6:
            loaded.apply()
    loaded.apply()
    written.apply()
    assert contents(loaded) == contents(written)


def test_a_write_after_a_block_sees_its_rows_before_they_are_applied():
    leader = Leader()
    leader.decide(block([item("a", 1), item("a", 2)]))
    leader.delete("a", 1)
    leader.apply()
    assert (leader.partition.applied.items, leader.get("a", 1), leader.get("a", 2)) == (1, None, item("a", 2))


@pytest.mark.parametrize("state", ["in flight", "applied", "restarted"])
def test_a_block_below_its_sources_fence_is_refused(state):
    leader = Leader()
    leader.decide(block([], fence=5, source=9))
    if state != "in flight":
        leader.apply()
    if state == "restarted":
        leader = Leader(leader.store)
    late = leader.decide(block([item("a", 1)], fence=4, source=9))
    assert late.reply.is_fenced
    assert late.after == (leader.position if state == "in flight" else 0)  # a fence counts once it is committed
    assert isinstance(leader.decide(block([item("a", 2)], fence=5, source=9)), Propose)
    assert isinstance(leader.decide(block([item("a", 3)], fence=4, source=8)), Propose)
    leader.apply()
    assert [at for at, _ in leader.store.scan(b"", b"")] == [key("a", 2), key("a", 3)]
