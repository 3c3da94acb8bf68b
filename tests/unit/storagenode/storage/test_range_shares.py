"""A few pages of a store tell how all of them are divided among ranges of keys."""

from bisect import bisect_right
from contextlib import closing
from random import Random

import lmdb
import pytest

from trizone.cluster.lmdb.meta import PageFault, newest_state
from trizone.storagenode.storage.range_shares import SAMPLED_LEAVES, range_shares

BOUNDS = [b"b", b"c", b"c\x80", b"c\x80", b"d", b"e"]
MIXED = (30, 300, 1400, 2100, 9000)


def rows_of(kinds):
    """Return rows in random order. `kinds` has the total bytes and the sizes of the values for each first byte."""
    random = Random(1)
    rows = [
        (prefix + random.randbytes(16), bytes(random.choice(sizes)))
        for prefix, (total, sizes) in kinds.items()
        for _ in range(total * len(sizes) // (sum(sizes) + 30 * len(sizes)))
    ]
    random.shuffle(rows)
    return rows


def file_of(path, rows):
    """Return the file of a store with these rows, and the bytes of its tree."""
    with closing(lmdb.open(str(path), map_size=1 << 30, subdir=False, sync=False, lib_version=1)) as environment:
        with environment.begin(write=True) as writing:
            for key, value in rows:
                writing.put(key, value)
        stat = environment.stat()
    return path.read_bytes(), stat["psize"] * (stat["branch_pages"] + stat["leaf_pages"] + stat["overflow_pages"])


def shares_in(data, reads=None):
    def read(offset, size):
        if reads is not None:
            reads.append(offset)
        return data[offset : offset + size]

    return range_shares(read, newest_state(read), BOUNDS)


@pytest.mark.parametrize(
    "kinds",
    [
        {b"a": (2_000, (50,)), b"b": (3 << 20, (200,)), b"c": (2 << 20, (1000,)), b"e": (300_000, (20,))},
        {b"b": (400_000, (100_000,)), b"c": (8 << 20, (200_000,))},
        {b"b": (2 << 20, (40,)), b"c": (4 << 20, (50_000,))},
        {b"b": (4 << 20, MIXED), b"c": (4 << 20, MIXED), b"d": (1 << 20, (700,))},
    ],
)
def test_each_range_gets_about_the_size_of_a_store_that_holds_only_its_rows(tmp_path, kinds):
    rows, reads = rows_of(kinds), []
    data, whole = file_of(tmp_path / "whole", rows)
    alone = [
        file_of(tmp_path / str(at), [row for row in rows if bisect_right(BOUNDS, row[0]) == at])[1]
        for at in range(len(BOUNDS) + 1)
    ]
    shares = shares_in(data, reads)
    assert shares == pytest.approx([size / whole for size in alone], abs=0.07)
    assert [share > 0 for share in shares] == [size > 0 for size in alone]
    assert sum(shares) == pytest.approx(1, abs=0.01)
    assert len(reads) < 3 * SAMPLED_LEAVES * len(alone)  # each range has a middle and two edges


def test_an_empty_store_has_no_shares(tmp_path):
    assert shares_in(file_of(tmp_path / "empty", [])[0]) == [0] * (len(BOUNDS) + 1)


def test_each_damaged_page_that_it_reads_is_reported(tmp_path):
    data, reads = file_of(tmp_path / "whole", rows_of({b"b": (50_000, (200,)), b"c": (50_000, (200,))}))[0], []
    shares_in(data, reads)
    assert len(reads) > 10
    for offset in reads:
        with pytest.raises(PageFault):
            shares_in(data[:offset] + bytes(64) + data[offset + 64 :])
