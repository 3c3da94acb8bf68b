"""Both stores equal a plain dict under random batches, ranges and restarts."""

import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from itertools import accumulate, islice

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.tiers import examples
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.lmdb_store import LmdbStore, memory_store
from trizone.storagenode.storage.store import SCHEMA, Applied, OperationIdRow, WriteBatch

pytestmark = pytest.mark.extended

short_keys = st.binary(max_size=3)
"""Few, so that puts meet and prefixes of each other are common."""
long_keys = st.tuples(short_keys, st.sampled_from((1024, layout.KEY_BYTES_MAX - 4))).map(
    lambda two: two[0] + b"k" * two[1]
)
item_keys = short_keys | long_keys
values = st.binary(max_size=40) | st.integers(4000, 9000).map(lambda size: b"v" * size)
batches = st.lists(st.dictionaries(item_keys, st.none() | values, max_size=8), max_size=8)
ranges = st.lists(st.tuples(short_keys, short_keys, st.booleans(), st.integers(0, 20)), max_size=5)


@contextmanager
def both_stores() -> Iterator[tuple[LmdbStore, LmdbStore]]:
    with tempfile.TemporaryDirectory() as folder:
        lmdb, memory = LmdbStore(folder, 1, 1), memory_store()
        try:
            yield lmdb, memory
        finally:
            lmdb.close()


def expected(rows: dict[bytes, bytes], start: bytes, end: bytes, *, reverse: bool) -> list[tuple[bytes, bytes]]:
    return sorted(
        ((key, value) for key, value in rows.items() if start <= key and (not end or key < end)), reverse=reverse
    )


@examples(80)
@given(batches, ranges)
def test_stores_equal_a_dict(
    writes: list[dict[bytes, bytes | None]], scans: list[tuple[bytes, bytes, bool, int]]
) -> None:
    rows: dict[bytes, bytes] = {}
    with both_stores() as stores:
        for position, items in enumerate(writes, 1):
            for key, value in items.items():
                if value is None:
                    rows.pop(key, None)
                else:
                    rows[key] = value
            for store in stores:
                store.write(WriteBatch(Applied(position, 1, position, len(rows)), items))
        for store in stores:
            assert store.applied().position == len(writes)
            for start, end, reverse, limit in [*scans, (b"", b"", False, 1000), (b"", b"", True, 1000)]:
                with closing(store.scan(start, end, reverse=reverse)) as found:
                    assert list(islice(found, limit)) == expected(rows, start, end, reverse=reverse)[:limit]
            assert {key: store.get(key) for key in rows} == rows


@examples(40)
@given(batches, item_keys)
def test_a_batch_that_fails_leaves_the_store_as_it_was(writes: list[dict[bytes, bytes | None]], key: bytes) -> None:
    too_long = b"k" * layout.KEY_BYTES_MAX
    with both_stores() as stores:
        for position, items in enumerate(writes, 1):
            for store in stores:
                store.write(WriteBatch(Applied(position), items))
        for store in stores:
            before, applied = list(store.scan(b"", b"")), store.applied()
            try:
                store.write(WriteBatch(Applied(99), {key: b"new", too_long: b"too long"}, meta={b"schema": b"new"}))
            except ValueError:
                pass
            else:
                raise AssertionError("a key too long was taken")
            assert (list(store.scan(b"", b"")), store.applied(), store.meta(SCHEMA)) == (before, applied, None)


@examples(40)
@given(
    st.lists(
        st.lists(st.tuples(st.integers(0, 2**64 - 1), st.integers(0, 3)), min_size=1, max_size=5),
        min_size=1,
        max_size=90,
    ),
    st.integers(0, 200),
)
def test_operation_ids_come_back_without_those_that_may_go(
    ids: list[list[tuple[int, int]]], forget_before: int
) -> None:
    """Each id comes with its position's distance from the one before it."""
    rows, position = [], 0
    for batch in ids:
        position += 1
        positions = list(accumulate((distance for _, distance in batch), initial=position))[1:]
        rows.append(OperationIdRow(position * 10, tuple(operation_id for operation_id, _ in batch), tuple(positions)))
        position = positions[-1]
    old = [row for row in rows if row.positions[-1] < forget_before]
    with both_stores() as stores:
        for store in stores:
            for row in rows:
                store.write(WriteBatch(Applied(row.positions[-1]), operation_ids=row))
            store.write(WriteBatch(store.applied(), forget_operation_ids_before=forget_before))
            kept = list(store.operation_ids())
            assert kept == rows[min(len(old), layout.FORGOTTEN_ROWS_MAX) :]
