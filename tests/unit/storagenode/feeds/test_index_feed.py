"""When a feed may say that its index shows a write."""

import pytest

from trizone.dynamo.table import Index, KeySchema, Table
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
