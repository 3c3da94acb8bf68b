"""Makes rows for an LMDB store, and looks at them as its file has them and as its callers see them."""

from contextlib import closing

from tests.support.simulated.machine import SeededRandom
from trizone.cluster.encryption.envelope import TableCipher
from trizone.dynamo import codec
from trizone.dynamo.table import DataKey, KeySchema, Table, TableKeys
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys

VERSION_AT = {layout.ITEM: 0, layout.LOCAL_INDEX: 0, layout.CHANGE: 4}
"""The kinds of rows that may be deflated, and where their values have 0x81 then."""
TEXT = b'{"note":{"S":"%s"}}' % (b"the same words again and " * 40)
KEYS = TableKeys("id", "master", {}, (DataKey(1, b"wrapped"),))
TABLE = Table(1, "table", 1, {"k": "S"}, KeySchema(("k",)), 0.0, encryption=KEYS)
CIPHER = TableCipher({1: bytes(32)}, SeededRandom(1))


def keys(*, unlocked=True):
    made = ReplicaKeys(lambda _: CIPHER if unlocked else None)
    made.learn(TABLE)
    return made


def item(key, body=TEXT):
    return codec.encode(key, body, (0, 0, len(body), 1, 1))


def stored_rows(store):
    with closing(store._environment.scan(lambda reading: reading.rows_between(b"\0", b"\xff"))) as rows:
        return dict(rows)


def deflated_keys(store):
    """Return the whole keys of the deflated rows. An encrypted store must have its keys."""
    rows = {key: value for key, value in stored_rows(store).items() if key[:1] in VERSION_AT}
    opened = {key: store.keys.decrypt(key, value) for key, value in rows.items()} if store.encrypted else rows
    return {key for key, value in opened.items() if value[VERSION_AT[key[:1]] :].startswith(b"\x81")}


def plain_rows(store):
    return dict(store.rows(layout.ITEM, layout.OPERATION_IDS))


def damaged_rows(store):
    """Walk over the store, compare the sum, and return how many rows have failed their checksums."""
    walk = store.begin_walk()
    while not walk.whole:
        store.walk_slice(walk, 100)()
        walk.end()
    assert walk.found.damaged_rows or walk.found.sum == store.row_sum()
    return walk.found.damaged_rows


def overwrite(store, key, value):
    """Change or delete a stored row behind the back of the row sum, as faulty memory would."""
    store._environment.write(lambda writing: writing.delete(key) if value is None else writing.put(key, value), list)
