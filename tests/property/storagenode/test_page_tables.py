"""A page table follows any writes, and no answer rests on a page that differs from it."""

from contextlib import closing, suppress
from random import Random

import pytest

from tests.support.damage.pages import PAGE_NUMBER_BYTES, Pages, put_back
from tests.support.tiers import tiered
from trizone.cluster.lmdb.free_list import FreeList
from trizone.cluster.lmdb.meta import META_PAGES, newest_state
from trizone.cluster.runtime.local_disk import UnsyncedDisk
from trizone.dynamo.checksum import crc32
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.checkpoints.record import roll_back
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.store import Applied, WriteBatch

LOW, HIGH = layout.PENDING, layout.prefix_end(layout.PENDING)


class Written:
    """A store, and a dictionary with the same rows. Long keys give a small tree several levels."""

    def __init__(self, folder, random):
        self.file, self.random, self.model = folder / "data.mdb", random, {}
        self.keys = sorted(LOW + random.randbytes(4) * random.choice((1, 100, 200)) for _ in range(400))
        self.store = self.open()

    def open(self):
        return LmdbStore(str(self.file.parent), 1, 1, disk=UnsyncedDisk())

    def changes(self):
        """Return puts, deletes or both, of scattered keys or of a run, which empties whole branches."""
        random, count = self.random, self.random.choice((1, 5, 40, 150))
        first = random.randrange(len(self.keys))
        keys = self.keys[first : first + count] if random.random() < 0.5 else random.sample(self.keys, count)
        deletes = random.choice((0, 0, 0.5, 1))
        sizes = (0, 20, 500, 1200, 2000, 9000)
        return {key: None if random.random() < deletes else random.randbytes(random.choice(sizes)) for key in keys}

    def write(self, changes):
        batch = WriteBatch(Applied(self.store.applied().position + 1, 1))
        batch.rows = changes
        self.store.write(batch)
        self.model = {key: value for key, value in (self.model | changes).items() if value is not None}

    def checkpoint(self):
        self.store.checkpoints.begin(self.store.applied())()

    def advance(self, writes):
        for _ in range(writes):
            self.write(self.changes())
            if self.random.random() < 0.3:
                self.checkpoint()

    def require_no_wrong_answer(self):
        for key in self.keys:
            with suppress(StoreBroken):
                assert self.store.row(key) == self.model.get(key)
        for low, high in zip(self.keys[::7], self.keys[9::7], strict=False):
            with suppress(StoreBroken):
                assert list(self.store.rows(low, high)) == self.between(low, high)

    def between(self, low, high):
        return sorted(row for row in self.model.items() if low <= row[0] < high)


def require_true_table(written):
    data, table = written.file.read_bytes(), written.store._environment.table
    state = newest_state(read := lambda offset, size: data[offset : offset + size])
    assert table.is_proved
    assert table.is_free == FreeList(read, state).is_free
    used = [number for number in range(META_PAGES, state.pages) if not table.is_free[number]]
    size = state.page_bytes
    assert [table.checksums[number] for number in used] == [crc32(read(number * size, size)) for number in used]


@pytest.mark.parametrize("seed", tiered(range(3), soak=range(500)))
def test_the_table_describes_the_file_after_every_write_and_every_return_to_a_checkpoint(tmp_path, seed):
    written = Written(tmp_path, random := Random(seed))
    for _ in range(8):
        for _ in range(random.randrange(1, 12)):
            written.advance(1)
            require_true_table(written)
            low, high = sorted(random.choices([LOW, HIGH, *written.keys], k=2))
            assert list(written.store.rows(low, high)) == written.between(low, high)
            downwards = written.store._environment.read(lambda it: list(it.rows_between(low, high, reverse=True)))  # noqa: B023
            assert downwards == written.between(low, high)[::-1]
        written.checkpoint()
        saved = written.model
        written.write(written.changes())
        written.store.close()
        assert roll_back(UnsyncedDisk(), str(tmp_path))
        written.store, written.model = written.open(), saved
        require_true_table(written)
    assert [written.store.row(key) for key in written.keys] == [written.model.get(key) for key in written.keys]
    written.store.close()


def test_a_write_reads_no_page_beyond_the_end_of_a_file_that_has_reverted(tmp_path):
    written = Written(tmp_path, Random(1))
    with closing(written.store):
        written.write({written.keys[0]: b"first"})
        older = written.file.read_bytes()[: written.store.space().file]
        written.advance(10)
        put_back(written.file, older)
        with pytest.raises(StoreBroken, match="lost its last transactions"):
            written.write({written.keys[0]: b"last"})


def test_a_scan_keeps_its_state_while_its_pages_are_freed(tmp_path):
    written = Written(tmp_path, Random(1))
    written.advance(20)
    with closing(written.store), closing(written.store.rows(LOW, HIGH)) as rows:
        expected, first = written.between(LOW, HIGH), next(rows)
        written.advance(20)
        assert [first, *rows] == expected


def revert(random, now, older):
    """Give some page the content of an earlier one of its kind, under its own number."""
    kind = random.choice(["leaf"] * 6 + ["branch", "overflow", "free list"])
    data = bytearray(now.data)
    if now.pages[kind] and older.pages[kind]:
        page, source = random.choice(now.pages[kind]), random.choice(older.pages[kind])
        data[page + PAGE_NUMBER_BYTES : page + now.size] = older.data[source + PAGE_NUMBER_BYTES : source + now.size]
    return data


def renumber(random, now, _older):
    """Let a leaf's header name another page that is in use, which LMDB would free in its place."""
    data = bytearray(now.data)
    page, other = random.choices(now.pages["leaf"], k=2)
    data[page : page + PAGE_NUMBER_BYTES] = now.data[other : other + PAGE_NUMBER_BYTES]
    return data


@pytest.mark.parametrize("damage", [revert, renumber])
@pytest.mark.parametrize("seed", tiered([0, 1, 2, 328], soak=range(500)))
def test_no_write_turns_a_damaged_page_into_a_trusted_one(tmp_path, seed, damage):
    written = Written(tmp_path, random := Random(seed))
    with closing(written.store):
        written.advance(15)
        older = Pages(written.file.read_bytes())
        written.advance(5)
        put_back(written.file, damage(random, Pages(written.file.read_bytes()), older))
        with suppress(StoreBroken):
            for _ in range(20):
                written.advance(1)
                written.require_no_wrong_answer()
        written.require_no_wrong_answer()
