"""Copying and reading a table's archive take work in proportion to its size."""

import asyncio
import random
from itertools import count
from types import SimpleNamespace

import msgspec
import pytest

from tests.support.builders.router import unhindered_steps
from tests.support.fakes.router import ManualClock
from tests.support.simulated.objects import MemoryObjectStore
from tests.support.simulated.virtual_loop import run_virtual
from trizone.autoadmin.archive.snapshot_part import CopiedKeys, PartCopy
from trizone.cluster.archive import history
from trizone.cluster.archive.encoding import ArchiveDamagedError, RunBuilder
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.archive.manifest import Contents
from trizone.cluster.archive.periods import Period
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.wire.storage_pb2 import ArchiveRows, Reply, StatisticsReply
from trizone.dynamo import codec
from trizone.dynamo.checksum import crc32

BLOCKS_PER_RUN, ROWS_PER_BLOCK, BLOCK_BYTES = 16, 3, 150
READ_S = 0.02


class Changes(MemoryObjectStore):
    """An archive that has only changes. `items` is their result."""

    def __init__(self, runs, next_key):
        super().__init__()
        self.folder, self.items, self.reads = TableFolder(self, "root", 1), {}, 0
        self.runs = tuple(self._run(time, next_key) for time in range(1, runs + 1))
        self.delay_s = READ_S

    def _run(self, time, next_key):
        keys = sorted(next_key().to_bytes(8, "big") for _ in range(BLOCKS_PER_RUN * ROWS_PER_BLOCK))
        body, builder = b"%d" % time, RunBuilder()
        self.items |= dict.fromkeys(keys, body)
        rows = [(key, time, b"", codec.encode(key, body, (0, 0, 0, 0, 1))) for key in keys]
        for first in range(0, len(rows), ROWS_PER_BLOCK):
            block = rows[first : first + ROWS_PER_BLOCK]
            builder.add(msgspec.msgpack.encode(block), block[0][0], block[-1][0])
        run, self.objects[self.folder.data + str(time)] = builder.finish(str(time))
        return run

    async def get(self, *where):
        self.reads += 1
        return await super().get(*where)

    def restore(self):
        """Check the items. Returns the seconds, and the most items that were in memory."""
        contents = Contents(len(self.runs), Period(1, len(self.runs)), (), self.runs)

        async def read():
            loop = asyncio.get_running_loop()
            began, pages = loop.time(), [page async for page in history.items_at(self.folder, contents, ALL_KEYS)]
            assert [(item.key, item.body) for page in pages for item in page] == sorted(self.items.items())
            return loop.time() - began, max(map(len, pages))

        return run_virtual(read())


@pytest.fixture(autouse=True)
def _small_ranges_of_one_page(monkeypatch):
    monkeypatch.setattr(history, "RANGE_BYTES", 20 * BLOCK_BYTES)
    monkeypatch.setattr(history, "PAGE_ROWS", 10**6)


def random_keys(below=1 << 60):
    dice = random.Random(1)
    return lambda: dice.randrange(1, below)


@pytest.mark.parametrize("runs", [10, 100])
def test_changes_of_random_keys_take_fewer_reads_than_they_have_blocks(runs):
    changes = Changes(runs, random_keys())
    seconds, _ = changes.restore()
    assert changes.reads < runs * BLOCKS_PER_RUN
    assert seconds < changes.reads * READ_S / 4, "they run concurrently"


def test_the_last_change_wins_when_reads_end_out_of_order():
    changes, dice = Changes(30, random_keys(below=200)), random.Random(2)
    changes._travel = lambda: asyncio.sleep(dice.random())
    changes.restore()


def test_the_loss_of_any_run_is_reported():
    changes = Changes(20, random_keys())
    del changes.objects[changes.folder.data + "11"]
    with pytest.raises(ArchiveDamagedError, match="11"):
        changes.restore()


@pytest.mark.parametrize(("keys", "blocks_max"), [(random_keys, 200), (lambda: count(1).__next__, 40)])
def test_a_range_stays_bounded_and_grows_only_where_runs_overlap(keys, blocks_max, monkeypatch):
    monkeypatch.setattr(history, "RANGE_BYTES_MAX", 100 * BLOCK_BYTES)
    _, held = Changes(150, keys()).restore()
    assert held <= blocks_max * ROWS_PER_BLOCK


@pytest.mark.parametrize("reads_per_leader", [1000, 50])
def test_a_snapshot_verifies_a_partition_once_and_more_often_where_leaders_change(reads_per_leader, monkeypatch):
    items, verified_at, sent, reads = 90, [], 0, count()

    async def answer(call):
        reply = Reply(statistics=read_partition(call.operation.archive))
        reply.statistics.archive.crc = crc32(reply.statistics.archive.rows)
        return reply

    def read_partition(request):
        nonlocal sent
        read = next(reads)
        assert read < 1000, "the snapshot makes no progress"
        epoch = read // reads_per_leader
        if request.verify:
            verified_at.append(sent)
            return StatisticsReply(items=items, size=5 * items, archive=ArchiveRows(epoch=epoch))
        sent = request.items_from[0] + 1
        key = bytes([sent])
        rows = ArchiveRows(rows=msgspec.msgpack.encode([(key, bytes(50))]), last_key=key, more=sent < items)
        rows.epoch = epoch
        return StatisticsReply(items=items, size=5 * items, archive=rows)

    async def ignore(*_, **__):
        pass

    async def copy():
        partition = SimpleNamespace(id=1, low=ALL_KEYS.low, high=ALL_KEYS.high)
        topology = SimpleNamespace(partition_for=lambda *_: partition, live_table=lambda _: SimpleNamespace(id=1))
        calls, share = SimpleNamespace(topology=topology, call=answer), unhindered_steps().share
        shared = SimpleNamespace(calls=calls, pace_backup=ignore, share=share, clock=ManualClock())
        part = PartCopy(1, shared, CopiedKeys.at(ALL_KEYS.low), ALL_KEYS.high, [])
        while not part.is_read:
            await part.step(ignore)

    monkeypatch.setattr("trizone.cluster.archive.manifest.RUN_BYTES", 200)
    run_virtual(copy())
    assert len(verified_at) == 1 if reads_per_leader > items else len(verified_at) >= 3
    assert verified_at[-1] == items
