"""One fault hits all three real nodes, whose stores are their only copies. They recover from their own files."""

import signal
from contextlib import asynccontextmanager
from itertools import count

import pytest

from tests.chaos.harness.damaged_cluster import NODES, damaged_cluster
from tests.chaos.harness.deployment import CURRENT
from tests.support.tiers import tiered
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.timeout(300)


@asynccontextmanager
async def only_copies(data):
    """Yield a cluster whose stores are the only copies of most items. At the end, all must be there."""
    async with damaged_cluster(data, large_store_bytes=1, log_keep_seconds=0.5) as cluster:
        await cluster.new_table()
        await cluster.put(range(200), "a")
        rounds = count()

        async def have_only_stores():
            await cluster.put(range(200, 300), str(next(rounds) % 10))
            left = (f"log/{1:016x}.segment", f"log/{2:016x}.segment")
            return next(rounds) > 20 and not any(any((data / name).glob(each)) for name in NODES for each in left)

        await eventually_async(have_only_stores, "the logs are trimmed")
        yield cluster
        await cluster.put(range(300, 310), "z")
        await cluster.in_step()
        assert await cluster.reads_are_right()
        assert not any("by a snapshot" in cluster.log(name) for name in NODES)


@pytest.mark.parametrize("how", tiered(extended=[signal.SIGABRT], slow=[signal.SIGKILL, signal.SIGSEGV]), ids=repr)
async def test_all_nodes_crash_ten_times_within_seconds_of_their_starts(tmp_path, how):
    async with only_copies(tmp_path) as cluster:
        for _ in range(10):
            for name in NODES:
                cluster.processes[name].send_signal(how)
            assert [await cluster.exit_code(name) for name in NODES] == [-how] * 3
            await cluster.start(CURRENT, *NODES)
        assert all("again and again" in cluster.log(name) for name in NODES)


@pytest.mark.parametrize("start", tiered(rotating=[0], slow=[128]), ids=lambda at: f"from byte {at}")
async def test_the_lock_files_of_all_stores_are_zeroed(tmp_path, start):
    """LMDB's header ends at byte 128. After it comes the table of readers, which protects the checkpoint."""
    async with only_copies(tmp_path) as cluster:
        for path in tmp_path.glob("?/partitions/*/lock.mdb"):
            with path.open("r+b") as file:
                file.seek(start)
                file.write(bytes(path.stat().st_size - start))

        async def have_noticed():
            await cluster.put(range(200, 210), "b")
            return all("is whole again" in cluster.log(name) for name in NODES)

        await eventually_async(have_noticed, "each node has verified its store")
