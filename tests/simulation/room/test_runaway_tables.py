"""The table that grows is the one that is refused, and deleting its data and backlog ends that."""

import asyncio
import re
from unittest.mock import patch

import msgspec
import pytest

from tests.simulation.harness.seeds import for_seed, fresh_seeds
from tests.simulation.room.scenario import draw_runaway, run_runaway
from tests.simulation.room.world import (
    ATTRIBUTES,
    BYSTANDER,
    DISK_BYTES,
    EAST,
    INDEX,
    INDEXED,
    KEY,
    RUNAWAY,
    STORE_SIZES,
    STREAMED,
    WEST,
    halted_index,
    key,
    run_on_small_disks,
)
from tests.simulation.unforeseen.planted import planted
from tests.support.simulated.machine import true_time
from tests.support.unforeseen import expecting_errors
from tests.support.waiting import until
from trizone.cluster.runtime.files import read_file, replace_file
from trizone.dynamo.errors import ApiError
from trizone.storagenode.core.identity import FILE_NAME
from trizone.storagenode.impairment.room import RecoveryRoom
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.state.applying import WriteBatchBuilder
from trizone.storagenode.state.changes.readers import ARCHIVE_READER
from trizone.storagenode.upkeep.repair import Repairs

pytestmark = pytest.mark.extended

NORTH = "eu-north-1"
TODAY = "The storage nodes are short of disk space: only reads and deletes are served"


@pytest.fixture(params=STORE_SIZES)
def run(request):
    return lambda story, **options: run_on_small_disks(story, large_store_bytes=STORE_SIZES[request.param], **options)


def is_refusal(error, table=RUNAWAY):
    return error["__type"].endswith("#ServiceUnavailable") and f"Table {table} fills" in error["message"]


def overwrite(site):
    return lambda number: site.write(number % 4, 25_000, kind={"S": str(number)})


def test_deleting_most_items_ends_the_refusal(run):
    async def story(site):
        await site.make(RUNAWAY)
        async with site.beside():
            written, error = await site.fill_with_items()
            assert is_refusal(error)
            assert error["message"].startswith(f"{TODAY}. Table events fills the disks of node-")
            assert error["message"].endswith("Delete items or the table, enlarge the disks, or add nodes.")
            severity, text = (await site.findings())[0]
            assert severity == "degraded"
            assert re.fullmatch("Table events fills the disks of node-.*, and is refused writes that grow it.", text)
            await asyncio.sleep(40)
            assert is_refusal(await site.write("more", 100))
            await site.delete(name for name in range(written) if name % 5)
            await site.resumes(seconds=5)
            await asyncio.sleep(5)
            assert not await site.findings()
            again, _ = await site.fill_with_items()
            assert 0.8 * written < again < 1.25 * written

    run(story)


def test_overwrites_beside_a_healthy_index_are_never_refused(run):
    async def story(site):
        await site.make(RUNAWAY, **INDEXED)
        async with site.beside():
            assert await site.fill(overwrite(site), seconds=30) == (480, None)

    run(story)


def test_a_halted_index_throttles_its_table_until_it_is_deleted(run):
    async def story(site):
        await site.make(RUNAWAY, **INDEXED)
        with halted_index(site):
            async with site.beside():
                _, error = await site.fill(overwrite(site))
                assert error["__type"].endswith("#ThrottlingException")
                assert error["throttlingReasons"][0]["resource"].endswith("table/events/index/kinds")
                await site.delete_index()
                await site.resumes(seconds=15)

    run(story)


def test_a_stream_keeps_its_records_until_it_is_discarded(run):
    async def story(site):
        await site.make(RUNAWAY, **STREAMED)
        async with site.beside():
            _, error = await site.fill(overwrite(site))
            assert "trizone table discard-stream events" in error["message"]
            with pytest.raises(ApiError, match="Disable its stream"):
                await site.discard_stream()
            await site.disable_stream()
            await asyncio.sleep(70)
            ranges = [each for hosted in site.replicas(RUNAWAY) for each in hosted.partition.readers.streams.values()]
            assert [each.trimmed == each.first for each in ranges] == [True] * 3
            assert is_refusal(await site.write("new", 100))
            assert len(await site.discard_stream()) == 1
            await site.resumes(seconds=15)
            assert await until(lambda: all(each.store.space().live < 300_000 for each in site.replicas(RUNAWAY)), 15, 1)

    run(story)


@pytest.mark.rotating
def test_deleting_a_table_whose_items_filled_the_disks_frees_them_and_keeps_its_stream(run):
    async def story(site):
        await site.make(RUNAWAY)
        await site.fill(lambda number: site.write(number, 100_000))
        await site.must("UpdateTable", TableName=RUNAWAY, **STREAMED)
        await site.must("DeleteItem", TableName=RUNAWAY, Key={"id": {"S": "1"}})
        await site.must("DeleteTable", TableName=RUNAWAY)
        assert await until(lambda: not any(node.node.space.is_crowded for node in site.cluster.nodes), 60, 1)
        assert site.topology.remains

    run(story)


@pytest.mark.rotating
def test_a_deleted_table_that_filled_the_disks_keeps_its_stream_until_that_is_discarded(run):
    async def story(site):
        await site.make(RUNAWAY, **STREAMED)
        await site.fill(overwrite(site))
        await site.must("DeleteTable", TableName=RUNAWAY)
        await asyncio.sleep(20)
        assert len(await site.discard_stream()) == 1
        assert await until(lambda: not any(node.node.space.is_crowded for node in site.cluster.nodes), 20, 1)
        assert not site.topology.remains

    run(story)


@pytest.mark.rotating
@pytest.mark.parametrize("power_lost", [False, True], ids=["killed", "power cut"])
def test_a_table_stays_refused_over_a_restart_and_resumes_after_deletes(run, power_lost):
    async def story(site):
        await site.make(RUNAWAY)
        written, _ = await site.fill_with_items()
        await site.restart_nodes(power_lost=power_lost)
        async with site.beside():
            for _ in range(20):
                assert is_refusal(await site.write("more", 100))
                await asyncio.sleep(0.5)
            await site.delete(range(written * 4 // 5))
            await site.resumes(seconds=5)

    run(story)


def test_a_refused_table_takes_what_does_not_grow_it_also_in_a_group_with_what_does():
    async def story(site):
        await site.make(RUNAWAY)
        await site.fill_with_items()
        site.router.turn_s = 0.01
        deletes = [{"Delete": {"TableName": RUNAWAY, "Key": key(name)}} for name in ("none", "nothing")]
        puts = [{"Put": {"TableName": RUNAWAY, "Item": key(name)}} for name in ("new", "newer")]
        for first in range(0, 6, 3):
            replies = await asyncio.gather(
                site.write("new", 10),
                site.write(first, 99_990),
                site.write("newer", 10),
                site.call("UpdateItem", TableName=RUNAWAY, Key=key(first + 1), UpdateExpression="REMOVE kind"),
                site.write(first + 2, 100_010),
                site.call("DeleteItem", TableName=RUNAWAY, Key=key("none")),
                site.call("TransactWriteItems", TransactItems=puts),
            )
            assert [bool(each) and is_refusal(each) for each in replies] == [True, False] * 3 + [True], replies
            assert not any(replies[1::2])
        await site.must("TransactWriteItems", TransactItems=deletes)
        assert not {"new", "newer"} & await site.keys(RUNAWAY)

    run_on_small_disks(story, partitions=2)


@pytest.mark.rotating
def test_expiry_ends_the_refusal(run):
    async def story(site):
        await site.make(RUNAWAY)
        specification = {"Enabled": True, "AttributeName": "until"}
        await site.must("UpdateTimeToLive", TableName=RUNAWAY, TimeToLiveSpecification=specification)
        async with site.beside():
            await site.fill_with_items(until={"N": str(int(true_time()) + 50)})
            await site.resumes(seconds=90)

    run(story)


@pytest.mark.rotating
def test_a_bystander_may_be_the_largest_table_and_grow_slowly(run):
    async def story(site):
        await site.make(RUNAWAY)
        for name in range(35):
            assert not await site.write(f"old {name}", 100_000, BYSTANDER)
        async with site.beside(lambda number: site.write(number, 3_000, BYSTANDER)):
            written, error = await site.fill_with_items()
            assert is_refusal(error)
            await asyncio.sleep(90)
            assert all(node.node.space.is_crowded for node in site.cluster.nodes)
            await site.delete(range(written * 4 // 5))
            await site.resumes(seconds=5)

    run(story)


@pytest.mark.rotating
def test_many_small_tables_that_grow_are_all_refused(run):
    async def story(site):
        names = [f"small-{number}" for number in range(30)]
        for name in names:
            await site.make(name)

        async def write_all(number):
            errors = [await site.write(number, 12_000, name) for name in names]
            return errors[0] if all(errors) else None

        async with site.beside():
            written, error = await site.fill(write_all, per_step=1)
            assert is_refusal(error, names[0])
            await site.delete(range(written * 4 // 5), names[0])
            await site.resumes(names[0], seconds=5)

    run(story)


@pytest.mark.rotating
def test_a_local_index_counts_for_its_table(run):
    async def story(site):
        keys = [[*KEY, {"AttributeName": name, "KeyType": "RANGE"}] for name in ("at", "kind")]
        attributes = [*ATTRIBUTES, {"AttributeName": "at", "AttributeType": "S"}]
        indexes = [INDEX | {"KeySchema": keys[1]}]
        await site.make(RUNAWAY, KeySchema=keys[0], AttributeDefinitions=attributes, LocalSecondaryIndexes=indexes)
        async with site.beside():
            _, error = await site.fill_with_items(50_000, at={"S": "now"})
            assert is_refusal(error)

    run(story)


@pytest.mark.rotating
def test_a_backfill_that_does_not_fit_waits_until_items_are_deleted(run):
    async def story(site):
        await site.make(RUNAWAY)
        for name in range(106):
            assert not await site.write(name, 30_000)
        indexes = [INDEX | {"IndexName": f"kinds{number}"} for number in range(12)]
        async with site.beside():
            for index in indexes:
                updates = [{"Create": index}]
                await site.must(
                    "UpdateTable",
                    TableName=RUNAWAY,
                    AttributeDefinitions=ATTRIBUTES,
                    GlobalSecondaryIndexUpdates=updates,
                )
                if not await until(lambda: has_active_indexes(site), 30, 1):
                    break
            assert not has_active_indexes(site)
            assert is_refusal(await site.write("more", 100))
            await site.delete(range(86))
            assert await until(lambda: has_active_indexes(site), 120, 1)
            await site.resumes()

    def has_active_indexes(site):
        return all(each.status == "ACTIVE" for each in site.topology.table_named(RUNAWAY).global_indexes)

    with patch("trizone.storagenode.feeds.propagation.TOUCHED_BYTES", 64 << 10):
        run(story, snapshot_bytes_per_second=4 << 20)


@pytest.mark.rotating
def test_a_restore_that_does_not_fit_waits_for_room(run):
    async def story(site):
        await site.make(RUNAWAY)
        site.limit_disks(1 << 30)
        for name in range(200):
            assert not await site.write(name, 100_000)
        backup = await site.must("CreateBackup", TableName=RUNAWAY, BackupName="whole")
        await asyncio.sleep(10)
        await site.must("DeleteTable", TableName=RUNAWAY)
        await asyncio.sleep(10)
        site.limit_disks()
        await asyncio.sleep(5)
        async with site.beside():
            await site.must(
                "RestoreTableFromBackup", BackupArn=backup["BackupDetails"]["BackupArn"], TargetTableName="copy"
            )
            await asyncio.sleep(30)
            assert "Table copy fills" in (await site.findings())[0][1]
            site.limit_disks(1 << 30)
            assert await until(lambda: site.topology.table_named("copy").status == "ACTIVE", 120, 1)
        assert await until(lambda: {each.partition.applied.items for each in site.replicas("copy")} == {200}, 20, 1)

    run(story)


@pytest.mark.slow
@pytest.mark.parametrize("partitions", [1, 8], ids=["tokens in the table", "records in the ledger"])
def test_transactions_that_only_overwrite_are_refused_when_their_records_fill_the_disks(partitions):
    async def story(site):
        async def transact(number):
            names = [f"{number}-{client}" for client in range(40)]
            replies = await asyncio.gather(*map(transact_as, range(40), names))
            return next(filter(None, replies), None)

        def transact_as(client, token):
            puts = [{"Put": {"TableName": RUNAWAY, "Item": key(f"{client} {each}")}} for each in range(3)]
            return site.call("TransactWriteItems", TransactItems=puts, ClientRequestToken=token)

        await site.make(RUNAWAY)
        site.limit_disks(site.a.disk.capacity - site.a.node.space.free + (6 << 20))
        async with site.beside(lambda _: site.write("tiny", 10, BYSTANDER)):
            _, error = await site.fill(transact, per_step=2)
            assert (" Table events fills" if partitions == 1 else " The records of transactions fill") in error[
                "message"
            ]

    run_on_small_disks(story, partitions=partitions, large_store_bytes=1, log_segment_bytes=128 << 10)


@pytest.mark.rotating
def test_entries_that_halted_followers_defer_count_for_their_table(run):
    async def story(site):
        await site.make(RUNAWAY)
        stores = [each.store for each in site.replicas(RUNAWAY) if each.replica.role != "leader"]
        with expecting_errors(), planted(WriteBatchBuilder, "add", lambda each, *_: each._store in stores):
            async with site.beside():
                await site.fill(lambda number: site.write(number % 4, 100_000), seconds=30)
            assert sum(each.is_halted for each in site.replicas(RUNAWAY)) == 2

    run(story)


@pytest.mark.rotating
def test_replicas_that_cannot_be_repaired_do_not_let_the_log_fill_the_disks(run):
    async def story(site):
        await site.make(RUNAWAY)
        for name in range(10):
            assert not await site.write(name, 20_000)
        with patch.object(Repairs, "_repair", lambda *_: asyncio.sleep(1e6)):
            for node in site.cluster.nodes:
                (hosted,) = node.hosted_of(RUNAWAY)
                node.process.call(hosted.events.damaged, hosted, Damage.STORE, "a row is lost")
            assert await site.fill(lambda number: site.write(number % 4, 100_000, BYSTANDER), seconds=25) == (400, None)
            assert all(each.needs_repair for each in site.replicas(RUNAWAY))
        await site.restart_nodes(power_lost=True)
        assert len(await site.keys(RUNAWAY)) == 10

    run(story)


@pytest.mark.rotating
def test_only_the_runaway_loses_its_backlog_for_the_archive(run):
    async def story(site):
        await site.make(RUNAWAY)
        for table in (RUNAWAY, BYSTANDER):
            await site.keep_history(table)
        site.cluster.storage.archive.available = False
        for number in range(12):
            assert not await site.write(number % 2, 60_000, BYSTANDER)
        await asyncio.sleep(2)
        before = cursors(site, BYSTANDER), cursors(site, RUNAWAY)
        async with site.beside(lambda _: site.write("tiny", 10, BYSTANDER)):
            await site.fill(overwrite(site), seconds=20)
            await site.resumes()
            await asyncio.sleep(15)
        assert cursors(site, BYSTANDER) == before[0]
        assert min(cursors(site, RUNAWAY)) > max(before[1])

    def cursors(site, table):
        return [each.partition.readers.positions[ARCHIVE_READER] for each in site.replicas(table)]

    run(story)


@pytest.mark.rotating
def test_only_the_runaway_cuts_off_an_absent_region(run):
    async def story(east, west):
        await east.make(RUNAWAY)
        for table in (RUNAWAY, BYSTANDER):
            await east.replicate(west, table)
        await west.stop()
        async with east.beside(lambda _: east.write("tiny", 10, BYSTANDER)):
            await east.fill(lambda number: east.write(number % 4, 100_000), seconds=20)
            await asyncio.sleep(45)
            assert not any(each.partition.readers.cut_off for each in east.replicas(RUNAWAY)), "its stream has the rows"
            (label,) = await east.discard_stream(is_enabled=True)
            assert east.topology.table_named(RUNAWAY).stream.label > label
            await east.resumes()
            await asyncio.sleep(15)
        assert all(each.partition.readers.cut_off for each in east.replicas(RUNAWAY))
        assert not any(each.partition.readers.cut_off for each in east.replicas(BYSTANDER))

    run(story, regions=(EAST, WEST))


@pytest.mark.slow
def test_a_strong_table_is_refused_and_keeps_its_journal_for_an_absent_region():
    async def story(east, _west, north):
        await east.make(RUNAWAY)
        updates = [{"Create": {"RegionName": region}} for region in (WEST, NORTH)]
        await east.must("UpdateTable", TableName=RUNAWAY, ReplicaUpdates=updates, MultiRegionConsistency="STRONG")
        await north.resumes()
        async with east.beside():
            await north.stop()
            _, error = await east.fill(lambda number: east.write(number % 2, 100_000))
            assert "short of disk space" in error["message"]
            north.cluster.start()
            await east.resumes()
        assert await north.keys(RUNAWAY) == await east.keys(RUNAWAY)

    run_on_small_disks(story, regions=(EAST, WEST, NORTH), large_store_bytes=1)


@pytest.mark.rotating
def test_one_small_disk_refuses_nothing(run):
    async def story(site):
        site.limit_disks(1 << 30, [site.b, site.c])
        await site.make(RUNAWAY)
        assert await site.fill(lambda number: site.write(number, 100_000), seconds=8) == (128, None)
        assert ("warning", "Table events fills the disk of node-a.") in await site.findings()

    run(story)


@pytest.mark.rotating
def test_an_index_on_other_nodes_stops_its_table():
    async def story(site):
        await site.make(RUNAWAY, **INDEXED)
        holders = [node for node in site.cluster.nodes if node.hosted_of(RUNAWAY)]
        assert not any(each.store in site.index_stores() for node in holders[:2] for each in node.hosted_all())
        site.limit_disks(1 << 30, holders)
        _, error = await site.fill_with_items()
        assert is_refusal(error)
        assert not any(node.node.space.short for node in site.cluster.nodes)

    run_on_small_disks(story, zones=(2, 2, 2))


@pytest.mark.rotating
def test_an_upgraded_node_only_warns_until_it_has_once_had_its_room():
    async def story(site):
        await site.make(RUNAWAY)
        site.limit_disks(1 << 30)
        for name in range(130):
            assert not await site.write(name, 100_000)
        await asyncio.sleep(15)
        for node in site.cluster.nodes:
            await node.crash()
            identity = msgspec.json.decode(read_file(node.disk, f"data/{FILE_NAME}"))
            del identity["began_with_room"]  # as an older release writes it
            replace_file(node.disk, "data", FILE_NAME, msgspec.json.encode(identity))
        site.limit_disks()
        await site.restart_nodes()
        assert await site.fill(lambda number: site.write(f"new {number}", 100_000), 1, seconds=4) == (16, None)
        assert [severity for severity, text in await site.findings() if "refuses no table" in text] == ["warning"] * 3
        site.limit_disks(2 * DISK_BYTES)
        await asyncio.sleep(5)
        site.limit_disks()
        await site.restart_nodes()
        _, error = await site.fill(lambda number: site.write(f"newer {number}", 100_000), 1)
        assert is_refusal(error)

    run_on_small_disks(story, large_store_bytes=1)


@pytest.mark.rotating
def test_without_the_room_a_table_goes_on_to_the_last_reserve():
    async def story(site):
        await site.make(RUNAWAY)
        _, error = await site.fill_with_items()
        assert error["message"] == TODAY

    run_on_small_disks(story, keep_room_to_recover=False)


def test_the_stores_of_an_ample_disk_are_not_measured():
    async def story(site):
        site.limit_disks(1 << 40)
        await site.make(RUNAWAY)
        await asyncio.sleep(5)
        with patch.object(RecoveryRoom, "_measure") as measure:
            assert await site.fill(lambda number: site.write(number, 10_000), seconds=10) == (160, None)
        assert not measure.called

    run_on_small_disks(story)


@pytest.mark.rotating
@pytest.mark.parametrize("seed", fresh_seeds(4))
def test_a_runaway_with_any_readers_spares_its_bystander_and_resumes(seed):
    outcome = run_runaway(seed, for_seed(draw_runaway(seed), seed))
    assert not outcome.violations, outcome.report()
