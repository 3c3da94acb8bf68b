"""Real processes whose disks fail, stall and fill up: one sentence, nothing lost, and back once the disk is."""

import asyncio
import os
import signal
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.chaos.harness.calls import client_of, get_of, put_of
from tests.chaos.harness.failing_disk import FailingDisk
from tests.chaos.harness.http_client import HttpClient
from tests.chaos.harness.keys import key_in
from tests.chaos.harness.load import create_table
from tests.chaos.harness.real_cluster import PartitionView, RealCluster, running_cluster
from tests.support.launching import status_of
from tests.support.waiting import eventually_async
from trizone.storagenode.storage.memory_environment import BYTES_MAX
from trizone.toolkit.local.data_directory import DataDirectory

pytestmark = pytest.mark.rotating

HANDED_OVER_S = 8.0
"""A stall lasts longer than this: whoever answers before it is over is not the one that stalls."""


@pytest.fixture
def disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FailingDisk:
    """Every process that the test starts is subject to it."""
    disk = FailingDisk(tmp_path)
    disk.compile()
    for name, value in disk.environment().items():
        monkeypatch.setenv(name, value)
    return disk


@pytest.fixture
async def cluster(tmp_path: Path, disk: FailingDisk) -> AsyncIterator[RealCluster]:
    """A cluster with an empty table."""
    async with running_cluster(tmp_path / "data") as cluster:
        client = client_of(cluster)
        await create_table(client)
        await client.close()
        yield cluster
        disk.set()


def said(cluster: RealCluster, *texts: str) -> bool:
    assert cluster.up is not None
    return any(all(text in line for text in texts) for line in cluster.up.lines)


async def put_all(client: HttpClient, partition: PartitionView, name: str, count: int = 10) -> list[str]:
    keys = [key_in(partition, f"{name}-{number}-of") for number in range(count)]
    for key in keys:
        await client.call("PutItem", put_of(key))
    return keys


async def require(client: HttpClient, keys: list[str]) -> None:
    for key in keys:
        found = await client.call("GetItem", get_of(key))
        assert found.get("Item") == put_of(key)["Item"], f"{key} is lost"


async def test_a_leader_whose_log_cannot_be_synced_stops_loudly_and_comes_back(
    cluster: RealCluster, disk: FailingDisk
) -> None:
    partition, pids = (await cluster.whole())[0], cluster.pids()
    victim, client = str(partition.leader), client_of(cluster)
    keys = await put_all(client, partition, "before")
    disk.set(f"fdatasync EIO 0 {victim}/log/")
    keys += await put_all(client, partition, "meanwhile")

    async def told() -> bool:
        return said(cluster, victim, "The storage node stops: the log cannot be written")

    await eventually_async(told, "the node says that its log cannot be written")
    await require(client, keys)
    disk.set()
    await cluster.replaced(victim, pids[victim])
    await cluster.whole()
    await require(client, keys)
    await client.close()


@pytest.mark.slow
async def test_a_leader_whose_syncs_stall_lets_another_lead(cluster: RealCluster, disk: FailingDisk) -> None:
    partition, pids = (await cluster.whole())[0], cluster.pids()
    victim, client = str(partition.leader), client_of(cluster)
    keys = await put_all(client, partition, "before")
    disk.set(f"fdatasync stall 60 {victim}/log/")
    began = time.monotonic()
    async with asyncio.timeout(HANDED_OVER_S * 5):
        keys += await put_all(client, partition, "meanwhile")
    assert time.monotonic() - began < 60, "nobody answered before the stall was over"
    await require(client, keys)
    disk.set()
    views = await cluster.whole()
    assert cluster.pids()[victim] == pids[victim], "a stall is no reason to stop"
    assert len(views) == len(await cluster.partitions())
    await client.close()


@pytest.mark.slow
async def test_a_node_on_a_full_disk_waits_for_room_when_it_starts(cluster: RealCluster, disk: FailingDisk) -> None:
    partition, pids = (await cluster.whole())[0], cluster.pids()
    victim, client = partition.followers[0], client_of(cluster)
    keys = await put_all(client, partition, "before")
    disk.set(*(f"{call} ENOSPC 0 nodes/{victim}/" for call in ("pwrite", "fallocate")))
    cluster.kill(victim)
    pid = await cluster.replaced(victim, pids[victim])

    async def told() -> bool:
        return said(cluster, victim, "is full", "the node starts once there is room")

    await eventually_async(told, "the node says that its disk is full")
    keys += await put_all(client, partition, "meanwhile")
    assert cluster.pids()[victim] == pid, "it waits, and is not started again and again"
    disk.set()
    await cluster.whole()
    assert cluster.pids()[victim] == pid
    await require(client, keys)
    await client.close()


@pytest.mark.slow
@pytest.mark.parametrize(("is_stopped", "has_store_on_disk"), [(False, False), (True, False), (True, True)])
async def test_a_node_whose_directory_is_emptied_stops_and_is_rebuilt(tmp_path, is_stopped, has_store_on_disk):
    async with running_cluster(tmp_path / "data") as cluster:
        await create_table(client := client_of(cluster))
        name = (await cluster.whole())[0].followers[0]
        folder, pid = cluster.data / "nodes" / name, cluster.pids()[name]

        async def store_is_on_disk():
            return any(folder.glob("partitions/*/data.mdb"))

        if has_store_on_disk:  # the stop then fails to sync it, before it creates any file
            large = put_of("large")
            large["Item"]["text"] = {"S": "x" * 2 * BYTES_MAX}
            await client.call("PutItem", large)
            await eventually_async(store_is_on_disk, "a store has outgrown the memory")
            await cluster.whole()
        await client.close()
        launcher = DataDirectory(cluster.data).run_file().launcher  # would replace the node before its reason is seen
        cluster.freeze([pid, launcher])
        (moved := tmp_path / "moved").mkdir()
        for each in list(folder.iterdir()):
            each.rename(moved / each.name)
        if is_stopped:
            os.kill(pid, signal.SIGTERM)  # a clean stop moves the small stores to the disk
        cluster.wake([pid])

        async def shows_reason():
            return "was removed while the node ran" in str(await asyncio.to_thread(status_of, cluster.data))

        await eventually_async(shows_reason, "the status says why the node has stopped")
        cluster.wake([launcher])
        await cluster.replaced(name, pid)

        async def has_stores():
            return any(folder.glob("partitions*"))

        await eventually_async(has_stores, "the empty node has replicas")
        await cluster.whole()
    assert "was removed while the node ran" in (cluster.data / "logs" / f"{name}.log").read_text()
