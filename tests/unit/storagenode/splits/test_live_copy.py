"""A copy may begin before its source applies the first schema, which decides about encryption."""

from types import SimpleNamespace
from unittest.mock import patch

import pytest

from trizone.cluster.key_range import ALL_KEYS
from trizone.storagenode.splits.live_copy import LiveCopy, Staged
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.memory_store import MemoryStore
from trizone.storagenode.storage.range_copy import RangeCopy, Target
from trizone.storagenode.storage.store import WriteBatch


@pytest.mark.parametrize(("encrypts", "copied"), [(False, [b"first", b"later"]), (True, [None, None])])
def test_a_plain_copy_gets_no_row_of_a_source_that_becomes_encrypted(encrypts, copied):
    source, target = SimpleNamespace(store=MemoryStore(), partition=SimpleNamespace(observers=[])), MemoryStore()
    rows = RangeCopy(source.store, [Target(target, ALL_KEYS)], [layout.META])
    copy = LiveCopy(source, [Staged(None, target)], rows, None, None)
    rows.step()
    (observe,) = source.partition.observers
    observe(WriteBatch(meta={b"a": b"first"}, encrypts=encrypts))
    observe(WriteBatch(meta={b"b": b"later"}))
    assert [target.meta(b"a"), target.meta(b"b")] == copied
    with patch("trizone.storagenode.splits.live_copy.is_intact", return_value=True):
        assert copy.valid != encrypts
