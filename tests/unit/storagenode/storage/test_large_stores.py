"""Which stores count as large."""

from contextlib import closing

import pytest

from tests.unit.storagenode.storage.stores import make_stores
from trizone.storagenode.storage.large_stores import LargeStores
from trizone.storagenode.storage.store import Applied, IndexCount, WriteBatch

THRESHOLD = 100_000


@pytest.mark.parametrize(
    ("batch", "is_large"),
    [
        (WriteBatch(Applied(1, size=THRESHOLD - 1)), False),
        (WriteBatch(Applied(1, size=THRESHOLD)), True),
        (WriteBatch(Applied(1, size=THRESHOLD - 1, indexes=(IndexCount(1, 1),))), True),
        (WriteBatch(Applied(1), changes=[(1, number, bytes(1000)) for number in range(100)]), True),
    ],
)
def test_a_store_is_large_by_its_items_or_its_file_and_stays_so(tmp_path, batch, is_large):
    stores = make_stores(tmp_path)
    stores.large = LargeStores(THRESHOLD)
    with closing(stores.open(1, 1)) as store:
        assert not store.is_large
        store.write(batch)
        assert store.is_large == is_large
        store.write(WriteBatch(Applied(2), forget_changes_to=1, passed_changes=100))
        assert store.is_large == is_large
    with closing(stores.open(1, 1)) as store:
        assert not store.is_large
