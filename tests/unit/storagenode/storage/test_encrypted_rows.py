"""Encrypted stores: what callers see, what the files show, and what happens without keys."""

from contextlib import closing
from itertools import product

import pytest

from tests.support.stored_rows import CIPHER, KEYS, TABLE, keys, overwrite
from tests.support.walks import take_step, verified
from tests.unit.storagenode.storage.copies import copy_of
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.wire.storage_pb2 import Query
from trizone.dynamo import codec
from trizone.dynamo.change import encode_change
from trizone.dynamo.table import encode_table
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.core.store_errors import StoreBroken, StoreLocked
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.commands.encrypted import encrypt_payload
from trizone.storagenode.state.locked import STEP_ENTRIES, LockedMachine, has_deferred
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.state.query import PartitionPage, run_slice
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.lmdb_store import LmdbStore, memory_store
from trizone.storagenode.storage.store import Applied, WriteBatch

SECRET = b"a secret value"


def item(key, position=1):
    return codec.encode(key, SECRET, (0, 0, len(SECRET), position, position))


def batch(*, encrypts):
    entry = layout.index_key(1, b"a")
    return WriteBatch(
        Applied(1),
        items={b"a": item(b"a"), b"b": item(b"b")},
        index_entries={entry: item(entry)},
        changes=[(1, 0, encode_change(b"a", b"", item(b"a"), 0))],
        rows={layout.pending_key(b"a"): layout.checked(SECRET), layout.token_key(b"t"): layout.checked(SECRET)},
        encrypts=encrypts,
    )


def rows(store):
    with closing(store.rows(layout.meta_key(b""), layout.OPERATION_IDS)) as found:
        return list(found)


@pytest.fixture(params=["lmdb", "memory"])
def store(request, tmp_path):
    later_on = LocalDisk() if request.param == "memory" else None
    with closing(LmdbStore(str(tmp_path), 1, 1, later_on=later_on)) as opened:
        opened.keys = keys()
        yield opened


def stored(store, key):
    return store._environment.get(key)


@pytest.mark.parametrize("encrypts", [True, False])
def test_callers_see_plain_rows_and_sums_and_a_copy_shows_none(store, encrypts):
    plain = memory_store()
    for each, flag in ((store, encrypts), (plain, False)):
        each.write(batch(encrypts=flag))
        each.write(WriteBatch(Applied(2), items={b"a": None, b"b": item(b"b", 2), b"c": item(b"c", 2)}))
    assert (rows(store), store.row_sum(), store.get(b"b")) == (rows(plain), plain.row_sum(), item(b"b", 2))
    for index in (0, 1):
        assert list(store.scan(b"", b"", reverse=True, index=index)) == list(plain.scan(b"", b"", index=index))[::-1]
    data = copy_of(store)
    assert (SECRET in data, plain.row_sum().to_bytes(16, "little") in data) == (not encrypts, not encrypts)


def test_a_row_under_another_key_is_damaged_and_the_error_names_no_key(store):
    store.write(batch(encrypts=True))
    overwrite(store, layout.ITEM + b"secret key", stored(store, layout.ITEM + b"a"))
    with pytest.raises(codec.CorruptItem) as raised:
        codec.opened(b"secret key", store.get(b"secret key"))
    assert b"secret key".hex() not in str(raised.value)
    assert [value == item(key) for key, value in store.scan(b"", b"")] == [True, True, False]


@pytest.mark.parametrize("reverse", [False, True])
def test_a_query_returns_its_range_and_fails_at_any_damaged_byte(store, reverse):
    store.write(WriteBatch(Applied(1), items={key: item(key) for key in (b"a", b"b", b"c", b"d")}, encrypts=True))
    request, page = Query(start=b"b", end=b"d", reverse=reverse), PartitionPage()
    assert run_slice(store, request, page, TABLE)
    assert (page.items, page.size, page.last_key) == ([SECRET] * 2, 2 * len(SECRET), b"b" if reverse else b"c")
    whole = stored(store, layout.ITEM + b"c")
    flipped = (whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :] for at in range(len(whole)))
    for damaged in (*flipped, whole[:5], item(b"c")):
        overwrite(store, layout.ITEM + b"c", damaged)
        with pytest.raises(codec.CorruptItem):
            run_slice(store, request, PartitionPage(), TABLE)


@pytest.mark.parametrize("index", [0, 1])
def test_queries_page_as_in_a_plain_store(store, index):
    plain, names = memory_store(), [b"%03d" % number for number in range(150)]
    entries = {key: item(key) for name in names for number in (1, 2) if (key := layout.index_key(number, name))}
    for each in (plain, store):
        items = {name: item(name) for name in names}
        each.write(WriteBatch(Applied(1), items=items, index_entries=entries, encrypts=each is store))
    sizes = (0, 1, 3 * len(SECRET) - 1, 3 * len(SECRET))
    for reverse, limit, max_bytes, end in product((False, True), (0, 1, 64, 148), sizes, (b"", b"002", b"066")):
        request = Query(start=b"002", end=end, reverse=reverse, limit=limit, max_bytes=max_bytes, index=index)
        ours, theirs, finished = PartitionPage(), PartitionPage(), False
        while not finished:
            finished = run_slice(plain, request, theirs, TABLE)
            assert (run_slice(store, request, ours, TABLE), ours) == (finished, theirs)


def test_a_reopened_store_names_its_keys_and_is_locked_without_them(tmp_path):
    with closing(LmdbStore(str(tmp_path), 1, 1)) as first:
        first.keys = keys()
        first.write(batch(encrypts=True))
        before = first.row_sum()
    with closing(LmdbStore(str(tmp_path), 1, 1)) as second:
        second.keys.learn_stored(second.row(layout.ENCRYPTION_KEY))
        assert (second.keys.record.keys, second.keys.missing) == (KEYS, True)
        for call in (lambda: second.get(b"a"), lambda: rows(second), second.row_sum):
            with pytest.raises(StoreLocked):
                call()
        with pytest.raises(StoreLocked):
            second.write(WriteBatch(Applied(2), items={b"c": item(b"c")}))
        second.keys = keys()
        assert (second.row_sum(), second.get(b"a"), second.get(b"c")) == (before, item(b"a"), None)


def entries(count):
    payloads = [commands.encode_schema(encode_table(TABLE))]
    payloads += [commands.encode_write(at, b"%d" % at, item(b"%d" % at, at), 0, b"") for at in range(2, count + 1)]
    return [Entry(1, at, encrypt_payload(payload, CIPHER), NORMAL) for at, payload in enumerate(payloads, 1)]


@pytest.mark.parametrize("applied_first", [0, 3])
def test_deferred_entries_add_up_to_the_same_state_although_their_replay_is_interrupted(store, applied_first):
    log, direct = entries(3 * STEP_ENTRIES), memory_store()
    direct.keys = keys()
    PartitionMachine(direct).apply(log)
    PartitionMachine(store).apply(log[:applied_first])
    store.keys = keys(unlocked=False)
    LockedMachine(store).apply(log[applied_first:-1])
    with pytest.raises(StoreLocked):
        LockedMachine(store).replay_some()
    store.keys = keys()
    assert not LockedMachine(store).replay_some()
    locked = LockedMachine(store)
    locked.apply(log[-1:])
    assert locked.deferred_bytes == sum(len(entry.payload) for entry in log[applied_first + STEP_ENTRIES :])
    while not locked.replay_some():
        assert has_deferred(store)
    assert locked.deferred_bytes == 0
    assert (rows(store), store.row_sum(), store.applied()) == (rows(direct), direct.row_sum(), direct.applied())
    assert (store.encrypted, locked.deduplication.applied.find(len(log))) == (True, len(log))


def test_a_walk_outlasts_entries_that_are_deferred_while_the_keys_are_missing(store):
    log = entries(8)
    PartitionMachine(store).apply(log[:4])
    walk = store.begin_walk()
    assert not take_step(store, walk, 2)
    store.keys = keys(unlocked=False)
    LockedMachine(store).apply(log[4:])
    store.keys = keys()
    assert take_step(store, walk)


@pytest.mark.parametrize("lost", [3, 5])
def test_a_lost_deferred_entry_is_damage(store, lost):
    locked = LockedMachine(store)
    locked.apply(entries(5))
    overwrite(store, layout.deferred_key(lost), None)
    with pytest.raises(StoreBroken):
        locked.replay_some()


@pytest.mark.parametrize("key", sorted(layout.OWN_KEYS))
def test_a_walk_notices_damage_to_any_byte_of_a_stores_own_row(tmp_path, key):
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store:
        store.keys = keys()
        store.write(batch(encrypts=key == layout.ENCRYPTION_KEY))
        store.write(WriteBatch(Applied(2), rows={layout.RELEASED_KEY: layout.checked(bytes(8))}))
        intact = stored(store, key)
        assert verified(store).rows
        for at, byte in enumerate(intact):
            overwrite(store, key, intact[:at] + bytes([byte ^ 1]) + intact[at + 1 :])
            with pytest.raises(StoreBroken):
                verified(store)
