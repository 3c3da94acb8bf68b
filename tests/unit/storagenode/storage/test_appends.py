"""A store appends the rows of sorted blocks where it can, and inserts them otherwise."""

from contextlib import closing
from random import Random

import pytest

from tests.support.simulated.machine import SeededRandom
from tests.support.walks import verified
from trizone.cluster.encryption.envelope import TableCipher
from trizone.dynamo import codec
from trizone.dynamo.table import DataKey, KeySchema, Table, TableKeys
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.store import Applied, WriteBatch

BODY = b"readable" * 130


def new_store(folder, *, encrypted=False):
    folder.mkdir()
    store = LmdbStore(str(folder), 1, 1)
    if encrypted:
        cipher, keys = TableCipher({1: bytes(32)}, SeededRandom(1)), TableKeys("id", "key", {}, (DataKey(1, b"k"),))
        store.keys = ReplicaKeys(lambda _: cipher)
        store.keys.learn(Table(1, "table", 1, {"k": "S"}, KeySchema(("k",)), 0.0, encryption=keys))
    store.write(WriteBatch(Applied(1), encrypts=encrypted))
    return closing(store)


def items(numbers, position):
    keys = [b"%06d" % number for number in numbers]
    return {key: codec.encode(key, BODY, (0, 0, len(BODY), position, position)) for key in keys}


@pytest.mark.parametrize("encrypted", [False, True])
def test_blocks_in_any_order_leave_the_right_rows_and_their_sum(tmp_path, encrypted):
    """Blocks follow the last row, repeat it, overlap, are empty, and share their batch with a delete."""
    random, expected, end = Random(1), {}, 100
    with new_store(tmp_path / "store", encrypted=encrypted) as store:
        for position in range(2, 80):
            first = end - random.choice((0, 0, 1, 30))
            numbers = range(first, first + random.choice((0, 1, 20)))
            written = items(reversed(numbers), position)
            if random.random() < 0.3:
                written[b"%06d" % (first + random.randrange(-2, 3))] = None
            store.write(WriteBatch(Applied(position), written, has_blocks=True))
            expected |= written
            end = max(end, numbers.stop)
        assert dict(store.scan(b"", b"")) == {key: value for key, value in expected.items() if value}
        assert verified(store).rows > len(dict(store.scan(b"", b"")))
    assert (BODY in (tmp_path / "store/data.mdb").read_bytes()) != encrypted


def test_appended_rows_take_fewer_pages_than_inserted_ones(tmp_path):
    with new_store(tmp_path / "appended") as appended, new_store(tmp_path / "inserted") as inserted:
        appended.write(WriteBatch(Applied(2), items(range(600), 2), has_blocks=True))
        inserted.write(WriteBatch(Applied(2), items(range(600), 2)))
        assert appended.space().live < inserted.space().live
