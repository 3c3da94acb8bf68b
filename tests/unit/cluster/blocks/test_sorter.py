"""Sorting with temporary files: the order, the limits, and what the disk sees."""

from random import Random

import pytest

from tests.support.builders.router import unhindered_steps
from tests.support.simulated.disk import SimulatedDisk, SimulatedFile
from tests.support.simulated.machine import SeededRandom
from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.blocks import sorter as sorting
from trizone.cluster.blocks.scratch import Scratch, local_scratch
from trizone.cluster.blocks.sorter import Sorter, discarding
from trizone.cluster.runtime.executor import InlineExecutor

SECRET = b"a secret value"


@pytest.fixture(autouse=True)
def _small_runs(monkeypatch):
    for name, value in {"RUN_ROWS": 40, "CHUNK_ROWS": 6, "PAGE_ROWS": 20}.items():
        monkeypatch.setattr(sorting, name, value)


class RecordingDisk(SimulatedDisk):
    """Keeps the files that it opens, since they have no names."""

    def __init__(self, **options):
        super().__init__(**options)
        self.opened = []

    def open(self, path, *, create=False):
        self.opened.append(super().open(path, create=create))
        return self.opened[-1]


def scratch_on(disk, reserve_bytes=0):
    return Scratch(disk, ".", InlineExecutor(), SeededRandom(1), reserve_bytes)


def rows_of(random, count, keys):
    return [(random.randrange(keys).to_bytes(4), number, SECRET * random.randrange(1, 4)) for number in range(count)]


async def filled(sorter, rows):
    """Add rows until the sorter is full, and return those that it took."""
    for at in range(0, len(rows), 7):
        await sorter.add(rows[at : at + 7], unhindered_steps())
        if sorter.is_full:
            return rows[: at + 7]
    return rows


async def pages_of(sorter):
    return [page async for page in sorter.pages(unhindered_steps())]


def last_of_each_key(rows):
    return sorted({row[0]: row for row in rows}.values())


def sort(scratch, rows, *, encrypted=False):
    """Return the rows that a sorter took, and its pages."""

    async def main():
        async with discarding(Sorter(scratch, encrypted=encrypted)) as sorter:
            return await filled(sorter, rows), await pages_of(sorter)

    return run_virtual(main())


@pytest.mark.parametrize("seed", range(12))
def test_rows_come_out_by_key_in_small_pages_and_the_last_of_a_key_stays(seed):
    random = Random(seed)
    rows = rows_of(random, random.choice((0, 1, 40, 41, 700)), random.choice((1, 50, 1 << 30)))
    if seed % 3 == 0:  # one run after the other, as from a file that is sorted already
        rows.sort()
    taken, pages = sort(scratch_on(SimulatedDisk()), rows, encrypted=seed % 2 == 1)
    assert taken == rows
    assert [row for page in pages for row in page] == last_of_each_key(rows)
    assert all(0 < len(page) <= 20 for page in pages)


@pytest.mark.parametrize(
    "scratch",
    [None, scratch_on(SimulatedDisk(capacity=30_000)), scratch_on(SimulatedDisk(capacity=10**6), 10**6 - 100)],
    ids=["no disk", "small disk", "reserve"],
)
def test_without_room_the_sorter_is_full_early_and_loses_nothing(scratch):
    rows = rows_of(Random(1), 700, 1 << 30)
    taken, pages = sort(scratch, rows)
    assert 40 <= len(taken) < 300
    assert [row for page in pages for row in page] == last_of_each_key(taken)


def test_a_folder_that_cannot_be_written_is_like_a_full_disk(monkeypatch, tmp_path):
    monkeypatch.setenv("TMPDIR", str(tmp_path / "missing"))
    scratch = local_scratch(0)
    taken, pages = sort(
        Scratch(scratch.disk, scratch.folder, InlineExecutor(), scratch.random, 0), rows_of(Random(1), 99, 99**4)
    )
    assert len(taken) == sum(map(len, pages)) == 42


def test_large_rows_make_the_sorter_full_before_merging_them_takes_much_memory(monkeypatch):
    monkeypatch.setattr(sorting, "RUN_BYTES", 1)
    monkeypatch.setattr(sorting, "MERGE_BYTES_MAX", 200_000)
    taken, _ = sort(scratch_on(SimulatedDisk()), [(bytes([key]), 1, bytes(40_000)) for key in range(99)])
    assert len(taken) == 5 * 7


@pytest.mark.parametrize("encrypted", [False, True])
def test_the_file_has_no_name_and_shows_no_item_of_an_encrypted_table(encrypted):
    async def main():
        disk = RecordingDisk()
        await filled(Sorter(scratch_on(disk), encrypted=encrypted), rows_of(Random(1), 100, 1 << 30))
        (file,) = disk.opened
        assert not disk.files()
        assert (SECRET in file.read_at(0, file.size())) is not encrypted

    run_virtual(main())


@pytest.mark.parametrize("encrypted", [False, True])
def test_a_damaged_file_is_an_error_and_never_a_wrong_row(encrypted):
    async def main():
        disk = RecordingDisk()
        sorter = Sorter(scratch_on(disk), encrypted=encrypted)
        await filled(sorter, rows_of(Random(1), 100, 1 << 30))
        disk.opened[0].write_at(900, b"\xfe\xfe")
        with pytest.raises(OSError, match="is damaged"):
            await pages_of(sorter)

    run_virtual(main())


def test_a_file_is_written_back_in_adjacent_pieces_while_it_grows(monkeypatch):
    pieces = []
    monkeypatch.setattr("trizone.cluster.blocks.scratch.WRITE_BACK_BYTES", 5000)
    monkeypatch.setattr(SimulatedFile, "write_back", lambda _, start, end: pieces.append((start, end)))
    sort(scratch_on(SimulatedDisk()), rows_of(Random(1), 700, 1 << 30))
    starts, ends = zip(*pieces, strict=True)
    assert starts == (0, *ends[:-1])
    assert len(pieces) > 2
    assert all(5000 <= end - start < 10_000 for start, end in pieces)
