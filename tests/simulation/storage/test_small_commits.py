"""A large store commits a few rows at a time and writes them back at once, if its node can afford that."""

import asyncio
from collections import defaultdict
from contextlib import contextmanager
from itertools import count
from statistics import median
from unittest.mock import patch

import pytest

from tests.simulation.harness.replicas import replica
from tests.simulation.harness.snapshot_cluster import TABLE, WHOLE_LOGS, run
from tests.support.power_cuts import WatchedFile
from trizone.cluster.runtime.cpu import CpuUse
from trizone.storagenode.replicas import small_commits
from trizone.storagenode.storage.lmdb_store import LmdbStore

pytestmark = pytest.mark.extended

NAMES = ("node-a", "node-b", "node-c")
QUIET = {"large_store_bytes": 1, "scrub_interval": 1e6, "impaired_after": 0.0, **WHOLE_LOGS}
NUMBERS = count()


@contextmanager
def watching(made):
    """Yield for each node the times and rows of its commits, and the number of its early write-backs."""
    commits, write_backs = defaultdict(list), defaultdict(int)
    names = {replica(made, name).store: name for name in NAMES}
    folders = {store.folder.path: name for store, name in names.items()}

    def write(store, batch, real=LmdbStore.write):
        if store in names:
            commits[names[store]].append((asyncio.get_running_loop().time(), len(batch.items)))
        real(store, batch)

    def write_back(file, *bounds, at_once=False, real=WatchedFile.write_back):
        write_backs[folders.get(str(file._path.parent))] += at_once
        real(file, *bounds)

    with patch.object(LmdbStore, "write", write), patch.object(WatchedFile, "write_back", write_back):
        yield commits, write_backs


async def put_steadily(made, rate, seconds, size=1000):
    async def put(number):
        item = {"id": {"S": f"key-{number % 600}"}, "n": {"N": str(number)}, "v": {"S": "x" * size}}
        assert not (await made.client.call("PutItem", {"TableName": TABLE, "Item": item})).error
        made.acknowledged[item["id"]["S"]] = number

    async with asyncio.TaskGroup() as group:
        for _ in range(int(rate * seconds)):
            group.create_task(put(next(NUMBERS)))
            await asyncio.sleep(1 / rate)


async def begin(made, size=1000):
    await made.start()
    await put_steadily(made, 50, 1, size)
    await asyncio.sleep(4)


def rows_of(commits):
    return median(rows for _, rows in commits)


@pytest.mark.parametrize("size", [300, 1000])
def test_replicas_commit_few_rows_at_different_moments_and_a_power_cut_loses_none(size):
    async def story(made):
        await begin(made, size)
        with watching(made) as (commits, write_backs):
            await put_steadily(made, 400, 1.5, size)
        for name in NAMES:
            assert 12 <= rows_of(commits[name]) <= 32
            assert write_backs[name] >= len(commits[name]) - 5
        assert len({len(each) for each in commits.values()}) == 3
        await asyncio.gather(*(member.crash(power_lost=True) for member in made.cluster.nodes))
        for member in made.cluster.nodes:
            member.start()
        await made.settle()
        made.check()

    run(1, story, **QUIET)


def test_commits_are_large_only_while_writes_saturate_the_node():
    async def story(made):
        await begin(made)
        await put_steadily(made, 5000, 0.3)
        with watching(made) as (commits, write_backs):
            await put_steadily(made, 5000, 0.4)
        assert all(rows_of(commits[name]) > 200 and not write_backs[name] for name in NAMES)
        await asyncio.sleep(1)
        with watching(made) as (commits, write_backs):
            await put_steadily(made, 400, 0.5)
        assert all(rows_of(commits[name]) <= 32 and write_backs[name] for name in NAMES)

    run(1, story, **QUIET)


def test_a_node_that_is_short_of_cpu_is_saturated_sooner():
    async def story(made):
        await begin(made)
        made.node("node-b").node.parts.peers._cpu = lambda: CpuUse(0.9, 0.0)
        await put_steadily(made, 2200, 0.5)
        with watching(made) as (commits, _):
            await put_steadily(made, 2200, 0.5)
        assert rows_of(commits["node-b"]) > 200 > 64 >= rows_of(commits["node-a"])

    run(1, story, **QUIET)


def test_a_cold_node_keeps_large_commits_unless_it_lacks_only_a_few_pages():
    async def story(made):
        await begin(made)
        made.node("node-a").node.parts.pages.reads += 5
        made.node("node-b").node.parts.pages.reads += 500
        with watching(made) as (commits, write_backs):
            await put_steadily(made, 400, 1.5)
        assert rows_of(commits["node-b"]) > 100 > 32 >= rows_of(commits["node-a"])
        assert write_backs["node-a"] > write_backs["node-b"] == 0

    run(1, story, **QUIET)


def test_a_node_whose_disk_does_not_keep_up_has_large_commits_for_a_while():
    async def story(made):
        await begin(made)
        with made.node("node-b").store_slowness.of(0.2):
            await put_steadily(made, 200, 3)
            with watching(made) as (commits, write_backs):
                await put_steadily(made, 400, 1)
        assert rows_of(commits["node-b"]) > 100 > 32 >= rows_of(commits["node-a"])
        assert write_backs["node-b"] == 0
        await asyncio.sleep(small_commits.DISK_REST_S)
        with watching(made) as (commits, write_backs):
            await put_steadily(made, 400, 0.5)
        assert rows_of(commits["node-b"]) <= 32
        assert write_backs["node-b"]

    run(1, story, **QUIET)
