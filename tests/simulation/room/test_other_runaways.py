"""Runaways of other kinds, and what must not be lost or stalled while a disk fills."""

import asyncio
from types import SimpleNamespace
from unittest.mock import patch

import msgspec
import orjson
import pytest

from tests.simulation.room.world import (
    BYSTANDER,
    EAST,
    INDEXED,
    RUNAWAY,
    WEST,
    halted_index,
    key,
    run_on_small_disks,
)
from tests.simulation.unforeseen.planted import planted
from tests.support.unforeseen import expecting_errors
from tests.support.waiting import until
from trizone.api.bulk_put import BulkWrite
from trizone.api.http.messages import HttpRequest
from trizone.cluster.requests.call import DiskFullError
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.router.jobs.bulk_writes import write_all
from trizone.storagenode.log.node_log import NodeLog
from trizone.storagenode.log.reader import EntryReader
from trizone.storagenode.state.changes.readers import ARCHIVE_READER
from trizone.storagenode.storage.lmdb_store import LmdbStore

pytestmark = pytest.mark.extended

THIRD = "us-west-2"


def run(story, **options):
    with expecting_errors():
        run_on_small_disks(story, large_store_bytes=1, **options)


def blamed(site):
    """Return the ids of the tables that any node blames."""
    return {table for node in site.cluster.nodes if node.up for table in node.node.peers.blamed.own}


def archive_cursors(site, table):
    return [each.partition.readers.positions[ARCHIVE_READER] for each in site.replicas(table)]


async def halt_with_entries(site, count):
    """Halt all replicas of the runaway, whose stores must be planted to fail, behind this many large entries."""
    site.limit_disks(1 << 30)
    await site.make(RUNAWAY)
    for name in range(count):
        assert not await site.write(name, 100_000)
    await site.write("poison", 10)
    await site.call("GetItem", TableName=RUNAWAY, Key=key(1), ConsistentRead=True)
    assert await until(lambda: all(each.is_halted for each in site.replicas(RUNAWAY)), 10)


async def grow_log(site):
    for number in range(60):
        assert not await site.write(number % 6, 100_000, BYSTANDER)
    await asyncio.sleep(5)


@pytest.mark.parametrize("is_replaced", [False, True])
def test_entries_are_not_carried_if_an_earlier_one_was_replaced_during_the_read(is_replaced):
    real_read = EntryReader.read

    async def read(reader, *arguments):
        first, *others = await real_read(reader, *arguments)
        return msgspec.structs.replace(first, epoch=first.epoch - is_replaced), *others

    async def story(site):
        await halt_with_entries(site, 3)
        await grow_log(site)
        spy = patch.object(NodeLog, "rewrite_entries", autospec=True, side_effect=NodeLog.rewrite_entries)
        with patch.object(EntryReader, "read", read), spy as rewrite:
            for node in site.cluster.nodes:
                node.disk.capacity = node.disk._used() + (1 << 20)
            await asyncio.sleep(15)
        assert rewrite.called != is_replaced

    with planted(LmdbStore, "write"), expecting_errors():
        run_on_small_disks(story, log_segment_bytes=1 << 20)


def test_entries_that_do_not_fit_on_a_full_disk_are_not_carried_and_deletes_go_on():
    async def story(site):
        await halt_with_entries(site, 20)
        await grow_log(site)
        for node in site.cluster.nodes:
            node.disk.capacity = node.disk._used() + 300_000
        await asyncio.sleep(15)
        assert not any(node.node.flusher.full for node in site.cluster.nodes)
        await site.delete(range(6), BYSTANDER)

    with planted(LmdbStore, "write"), expecting_errors():
        run_on_small_disks(story)


def test_a_table_that_throttles_clients_answers_their_retries_and_lets_jobs_wait():
    async def count_up(site, invocation, attempt):
        headers = {
            b"x-amz-target": b"DynamoDB_20120810.UpdateItem",
            b"host": b"simulated",
            b"amz-sdk-invocation-id": invocation,
            b"amz-sdk-request": b"attempt=%d; max=9" % attempt,
        }
        body = {"TableName": RUNAWAY, "Key": key("counter"), "UpdateExpression": "ADD n :one"}
        body["ExpressionAttributeValues"] = {":one": {"N": "1"}}
        answer = await site.router.request(HttpRequest(b"POST", b"/", headers, orjson.dumps(body)))
        return orjson.loads(answer.body).get("__type", "").rpartition("#")[2]

    async def story(site):
        await site.make(RUNAWAY, **INDEXED)
        with halted_index(site):
            number = 0
            while not await count_up(site, b"call-%d" % number, 1):
                await site.write(number % 4, 100_000, kind={"S": str(number)})
                await asyncio.sleep(0.25)
                number += 1
            assert await count_up(site, b"call-%d" % number, 2) == "ThrottlingException"
            assert await count_up(site, b"call-%d" % (number - 1), 2) == ""
            counter = await site.must("GetItem", TableName=RUNAWAY, Key=key("counter"), ConsistentRead=True)
            assert counter["Item"]["n"] == {"N": str(number)}

            table = site.topology.table_named(RUNAWAY)
            job = SimpleNamespace(random=SystemRandom(), executor=site.a.node.assembly.calls, table=lambda _: table)
            with pytest.raises(DiskFullError, match="Table events fills"):
                await write_all(job, table, [BulkWrite(key=b"\x10" * 21, item=orjson.dumps(key("new")), size=5)])

    run(story)


@pytest.mark.rotating
def test_a_slow_second_runaway_is_refused_before_the_bystander():
    async def story(site):
        await site.make(RUNAWAY)
        await site.make("slow")
        async with site.beside():
            await site.fill_with_items()
            _, error = await site.fill(lambda number: site.write(number, 20_000, "slow"), per_step=1, seconds=200)
            assert "Table slow fills" in error["message"]

    run(story)


@pytest.mark.rotating
def test_a_strong_table_is_refused_in_all_regions_until_any_deletes_its_items():
    async def story(east, west, _):
        def is_active():
            table = west.topology.table_named(RUNAWAY)
            return table is not None and [each.state for each in table.replicas] == ["ACTIVE"] * 3

        await east.make(RUNAWAY)
        updates = [{"Create": {"RegionName": name}} for name in (WEST, THIRD)]
        await east.must("UpdateTable", TableName=RUNAWAY, MultiRegionConsistency="STRONG", ReplicaUpdates=updates)
        assert await until(is_active, 90, 0.2)
        await asyncio.sleep(5)
        async with east.beside():
            written, error = await west.fill(lambda number: west.write(number, 100_000), per_step=2)
            assert f"Table events fills the disks of {EAST}" in error["message"]
            for name in range(written):
                assert "Item" in await east.must("GetItem", TableName=RUNAWAY, Key=key(name), ConsistentRead=True)
            await west.delete(range(written * 4 // 5))
            await west.resumes(seconds=10)

    run(story, regions=(EAST, WEST, THIRD))


@pytest.mark.rotating
def test_a_stopped_region_takes_the_deletes_of_another():
    async def story(east, west):
        await east.make(RUNAWAY)
        await east.replicate(west)
        written, error = await east.fill_with_items()
        assert "Delete items in this region" in error["message"]
        await asyncio.sleep(5)
        await west.delete(range(written))
        await asyncio.sleep(10)
        assert not await east.keys(RUNAWAY)
        await east.discard_stream(is_enabled=True)
        await east.resumes()

    run(story, regions=(EAST, WEST))


@pytest.mark.rotating
def test_a_table_with_a_halted_store_resumes_on_a_larger_disk():
    async def story(site):
        await site.make(RUNAWAY, **INDEXED)
        await site.fill_with_items()
        with planted(LmdbStore, "write", lambda store, *_: store in site.index_stores()):
            await site.delete([0])
            await asyncio.sleep(10)
            assert blamed(site)
            site.limit_disks(1 << 40)
            await site.resumes(seconds=10)

    run(story)


@pytest.mark.rotating
def test_a_runaway_of_transactions_does_not_stop_those_of_a_bystander():
    async def story(site):
        def transact(table, number, size):
            put = {"Put": {"TableName": table, "Item": site.item(number, size)}}
            delete = {"Delete": {"TableName": "empty", "Key": key(table)}}  # so that the ledger grows fastest
            return site.call("TransactWriteItems", TransactItems=[put, delete])

        await site.make(RUNAWAY)
        await site.make("empty")
        site.limit_disks(8 << 20)
        async with site.beside(lambda _: transact(BYSTANDER, 0, 10)):
            _, error = await site.fill(lambda number: transact(RUNAWAY, number, 200), per_step=24)
            assert "Table events fills" in error["message"]
        assert blamed(site) == {site.topology.table_named(RUNAWAY).id}

    run(story)


@pytest.mark.rotating
def test_a_small_backlog_for_the_archive_survives_a_shortage_for_which_no_table_is_blamed():
    async def story(site):
        await site.make(RUNAWAY)
        await site.keep_history(BYSTANDER)
        site.cluster.storage.archive.available = False
        for _ in range(6):
            assert not await site.write(0, 10_000, BYSTANDER)
        await asyncio.sleep(40)
        before = archive_cursors(site, BYSTANDER)
        for node in site.cluster.nodes:
            node.disk.capacity = node.disk._used() + (1 << 20)
        await asyncio.sleep(20)
        assert all(node.node.space.short for node in site.cluster.nodes)
        assert archive_cursors(site, BYSTANDER) == before

    run(story)


@pytest.mark.rotating
def test_a_stopped_table_keeps_a_tiny_backlog_for_an_absent_region():
    async def story(east, west):
        await east.make(RUNAWAY)
        await east.replicate(west)
        await east.fill_with_items()
        await asyncio.sleep(5)
        await west.stop()
        await east.delete([0])
        await asyncio.sleep(45)
        assert await east.write("more", 100)
        assert not any(each.partition.readers.cut_off for each in east.replicas(RUNAWAY))

    run(story, regions=(EAST, WEST), stream_retention=0.5)


@pytest.mark.rotating
def test_the_verdict_of_a_dead_node_costs_no_backlog():
    async def story(site):
        others = [site.b, site.c]
        site.limit_disks(1 << 30, others)
        await site.make(RUNAWAY)
        await site.keep_history(RUNAWAY)
        await site.fill(lambda number: site.write(number, 100_000), seconds=8)
        await asyncio.sleep(3)
        assert all(node.node.peers.blamed.by_node for node in others)
        await site.a.crash()
        await asyncio.sleep(10)
        site.cluster.storage.archive.available = False
        for _ in range(40):
            assert not await site.write(0, 100_000)
        await asyncio.sleep(10)
        before = [each.hosted_of(RUNAWAY)[0].partition.readers.positions[ARCHIVE_READER] for each in others]
        await asyncio.sleep(70)
        assert [each.hosted_of(RUNAWAY)[0].partition.readers.positions[ARCHIVE_READER] for each in others] == before

    run(story)
