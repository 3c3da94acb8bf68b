"""When a feed may say that its index shows a write."""

import pytest

from trizone.dynamo.table import Index, KeySchema, Table, VectorSpace
from trizone.dynamo.values import dump
from trizone.storagenode.feeds.index_feed import Image, Images, IndexFeed

INDEX = Index("by-group", KeySchema(("g",)), "ALL", table=2)
TABLE = Table(1, "things", 1, {"id": "S", "g": "S"}, KeySchema(("id",)), 0.0, global_indexes=(INDEX,))


def write(feed, position):
    item = {"id": {"S": "a"}, "g": {"S": "x"}, "n": {"N": str(position)}}
    feed.change(Images(b"k" * 20, None, Image(item, dump(item), 10), position, 0), position, lambda _: 7)
    feed.read_to = position


@pytest.mark.parametrize("first_send_fails", [False, True])
def test_an_overruled_write_is_delivered_only_with_its_replacement(first_send_fails):
    feed = IndexFeed(TABLE, INDEX, 0)
    write(feed, 5)
    lost = feed.batches() if first_send_fails else []
    write(feed, 7)
    write(feed, 9)
    for batch in lost:
        feed.failed(batch)
    assert (feed.has_delivered(4), feed.has_delivered(5)) == (True, False)
    (batch,) = feed.batches()
    assert not feed.has_delivered(5)
    write(feed, 11)
    feed.taken(batch)
    assert (feed.has_delivered(9), feed.has_delivered(11)) == (True, False)


@pytest.mark.parametrize("is_deleted", [False, True])
def test_the_vector_row_that_an_earlier_release_made_for_a_mistyped_filter_is_deleted(is_deleted):
    index = Index("near", KeySchema(()), "ALL", table=2, vector=VectorSpace("v", 1, "EUCLIDEAN", ("g",)))
    table = Table(1, "things", 1, {"id": "S", "g": "S"}, KeySchema(("id",)), 0.0, vector_indexes=(index,))
    item = {"id": {"S": "a"}, "g": {"N": "1"}, "v": {"L": [{"N": "1"}]}}
    feed, image = IndexFeed(table, index, 0), Image(item, dump(item), 10)
    feed.change(Images(b"k" * 20, image, None if is_deleted else image, 1, 0), 1, lambda _: 7)
    assert [row.stored for batch in feed.batches() for row in batch.rows] == [b""]
