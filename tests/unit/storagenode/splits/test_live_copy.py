"""A copy may begin before its source applies the first schema, which decides about encryption."""

import pytest

from tests.support.builders.node import LoneNode
from trizone.cluster.key_range import ALL_KEYS
from trizone.storagenode.splits.live_copy import Destination
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import WriteBatch


@pytest.mark.parametrize(("encrypts", "copied"), [(False, [b"first", b"later"]), (True, [None, None])])
async def test_a_plain_copy_gets_no_row_of_a_source_that_becomes_encrypted(encrypts, copied):
    node = LoneNode()
    source = node.follower()
    async with node.splits.copies.open(source, [Destination(30, 32, ALL_KEYS)], [layout.META]) as copy:
        copy.rows.step()
        (observe,) = source.partition.observers
        observe(WriteBatch(meta={b"a": b"first"}, encrypts=encrypts))
        observe(WriteBatch(meta={b"b": b"later"}))
        target = copy.staged[0].store
        assert [target.meta(b"a"), target.meta(b"b")] == copied
        assert copy.valid != encrypts
