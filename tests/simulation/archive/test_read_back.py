"""With point-in-time recovery, a backup reads only what is new, and neither a read-back nor a scrub begins again."""

import asyncio
from collections import Counter
from unittest.mock import patch

import pytest

from tests.simulation.archive.snapshots import archiver_of
from tests.simulation.archive.stories import DAY_S, advance, folder_of, problems, restored, run, watch
from tests.simulation.harness.keys import cipher_of
from tests.simulation.identity.world import operator_of
from tests.simulation.scenarios.histories import TABLE, archived_items
from trizone.autoadmin.archive import read_back, upkeep
from trizone.cluster.archive import manifest as manifests
from trizone.cluster.archive.catalog_copy import copy_of
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.archive.history import items_of
from trizone.cluster.archive.names import claim_of, object_name
from trizone.cluster.archive.records import BACKUPS, REPORTED_DAMAGE
from trizone.cluster.clients.commands import ReportDamage
from trizone.cluster.key_range import ALL_KEYS
from trizone.dynamo.keys import next_key
from trizone.operator_tools.backup.verify import ArchiveCheck

pytestmark = pytest.mark.extended
ITEMS = 400
plain_and_encrypted = pytest.mark.parametrize("encrypted", [False, True], ids=["plain", "encrypted"])


@pytest.fixture(autouse=True)
def small_tables_count_as_large():
    with patch.object(read_back, "ALWAYS_READ_BYTES", 0), patch.object(upkeep, "SCRUBBED_PER_SAVE", 2):
        yield


async def fill(copy):
    """Give the table about a hundred runs, and return once its recovery window has their snapshot."""
    for first in range(0, ITEMS, 25):
        items = [
            {"id": {"S": f"old-{number}"}, "version": {"N": "0"}, "text": {"S": copy.random.randbytes(300).hex()}}
            for number in range(first, first + 25)
        ]
        await copy.call("BatchWriteItem", RequestItems={TABLE: [{"PutRequest": {"Item": each}} for each in items]})
        copy.items |= {each["id"]["S"]: "0" for each in items}
    await copy.note_moment()


def count_reads(copy, runs):
    """Return a counter of the bytes that are read of these runs from now on, by name."""
    reads, get, names = Counter(), copy.world.store.get, {each.name for each in runs}

    async def counted(key, *more):
        data = await get(key, *more)
        if (name := key.rpartition("/")[2]) in names:
            reads[name] += len(data)
        return data

    copy.world.store.get = counted
    return reads


async def unlock(keys):
    return cipher_of(keys)


async def snapshot_runs(copy):
    folder = folder_of(copy)
    return await folder.runs((await folder.manifest()).snapshots[-1])


async def check_restores(copy):
    for key, backup in copy.backups.items():
        assert await restored(copy, backup) == backup[2]
        assert (await folder_of(copy).contents(BACKUPS.get(copy.topology.records, key).source)).items == len(backup[2])


@plain_and_encrypted
def test_later_backups_read_none_of_the_snapshot_also_after_a_failover(encrypted):
    async def story(copy, _objects):
        await fill(copy)
        old = await snapshot_runs(copy)
        reads = count_reads(copy, old)
        await copy.back_up()
        assert all(reads[each.name] >= each.size for each in old)
        for between in (copy.pause, copy.fail_over, copy.split):
            await copy.write()
            await copy.call("DeleteItem", TableName=TABLE, Key={"id": {"S": (name := max(copy.items))}})
            del copy.items[name]
            await between()
            reads.clear()
            await copy.back_up()
            assert not reads
        await check_restores(copy)

    run(story, encrypted=encrypted)


def test_old_changes_that_were_merged_into_a_new_object_are_read_back():
    async def story(copy, objects):
        await fill(copy)
        with patch.object(manifests, "MERGED_RUNS", 100):
            for _ in range(4):
                await copy.write()
                await copy.note_moment()
            await copy.back_up()
            before = {each.name for each in (await folder_of(copy).manifest()).runs}
        await asyncio.sleep(5)
        (merged,) = {each.name for each in (await folder_of(copy).manifest()).runs} - before
        objects[key] = b"?" + objects[key := folder_of(copy).data + merged][1:]
        await copy.back_up()
        assert merged in problems(copy)
        assert await restored(copy, backup := copy.backups[max(copy.backups)]) == backup[2]

    run(story)


DAMAGES = {
    "missing": lambda objects, key: objects.pop(key),
    "shortened": lambda objects, key: objects.update({key: objects[key][:-1]}),
    "flipped": lambda objects, key: objects.update({key: b"?" + objects[key][1:]}),
}


@plain_and_encrypted
@pytest.mark.parametrize("damage", DAMAGES)
def test_a_backup_does_not_build_on_a_damaged_part(damage, encrypted):
    async def story(copy, objects):
        await fill(copy)
        await copy.back_up()
        lost = (await snapshot_runs(copy))[7].name
        DAMAGES[damage](objects, folder_of(copy).data + lost)
        if damage == "flipped":  # only the scrub reads old parts
            await advance(copy.world.clock, 8 * DAY_S)
            await copy.expect(lambda: lost in problems(copy), "find the damage")
        await copy.write()
        copy.backups.clear()
        await copy.back_up()
        assert lost in problems(copy)
        await check_restores(copy)

    run(story, encrypted=encrypted)


async def verify_and_report(copy):
    """Do what `trizone archive verify --read-data` does, and return how many tables it reports."""
    report = await ArchiveCheck(copy.world.store, read_data=True).verify(copy_of(copy.topology, 0))
    return await ReportDamage(tuple(report.damage)).run(operator_of(copy.cluster))


def reports(copy):
    return REPORTED_DAMAGE.all(copy.topology.records)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("then", ["at once", "after a failover"])
def test_a_backup_does_not_build_on_a_part_that_verify_has_found_damaged(then):
    async def story(copy, objects):
        await fill(copy)
        await copy.back_up()
        lost = (await snapshot_runs(copy))[7].name
        DAMAGES["flipped"](objects, folder_of(copy).data + lost)
        copy.world.store.delay_s = 0.02
        assert await verify_and_report(copy) == 1
        if then == "after a failover":
            assert lost not in problems(copy)
            await copy.fail_over()
        copy.backups.clear()
        await copy.back_up()
        assert lost in problems(copy)
        assert not reports(copy)
        await check_restores(copy)

    run(story)


@pytest.mark.rotating
def test_a_deletion_waits_for_the_check_of_reported_damage():
    async def story(copy, objects):
        await fill(copy)
        await copy.back_up()
        DAMAGES["flipped"](objects, folder_of(copy).data + (await snapshot_runs(copy))[7].name)
        copy.world.store.delay_s = 0.002
        assert await verify_and_report(copy) == 1
        await copy.call("DeleteTable", TableName=TABLE)

        def system_backups():
            return [each for each in BACKUPS.all(copy.topology.records).values() if each.expires and each.available]

        await copy.expect(system_backups, "finish the system backup")
        assert await archived_items(copy.world.store, system_backups()[0].source) == copy.items

    with patch.object(upkeep, "QUICK_CHECK_BYTES", 0):
        run(story)


def test_a_wrong_report_of_damage_changes_nothing():
    async def story(copy, _objects):
        await copy.note_moment()
        await copy.back_up()
        folder, admin = folder_of(copy), operator_of(copy.cluster)
        before, (intact, *_) = (await folder.manifest()).snapshots, await snapshot_runs(copy)
        elsewhere = TableFolder(None, "another", folder.table), TableFolder(None, folder.root, 999)
        foreign = (
            *(each.data + intact.name for each in elsewhere),
            folder.data + "desktop.ini",
            elsewhere[0].manifests,
            "",
        )
        assert await ReportDamage(foreign).run(admin) == 0
        unknown = tuple(folder.data + object_name(claim_of(intact.name), number, 999) for number in range(100))
        for keys in ((folder.data + intact.name,), unknown, (folder.manifests,)):
            assert await ReportDamage(keys).run(admin) == 1
            await copy.expect(lambda: not reports(copy), "examine the report")
        await copy.back_up()
        assert ((await folder.manifest()).snapshots, problems(copy)) == (before, "")

    run(story)


def test_a_backup_is_not_published_with_a_part_that_the_scrub_finds_damaged_meanwhile():
    async def story(copy, objects):
        async def until_scrubbed(reading):
            if lost in reading._writer.saved.damaged:
                return await step(reading)
            await asyncio.sleep(0.01)
            return False

        await fill(copy)
        await copy.back_up()
        copy.backups.clear()
        lost, step = (await snapshot_runs(copy))[7].name, read_back.ReadBack.step
        DAMAGES["flipped"](objects, folder_of(copy).data + lost)
        with patch.object(read_back.ReadBack, "step", until_scrubbed):
            backup = asyncio.create_task(copy.back_up())
            await copy.expect(lambda: archiver_of(copy).read_items is not None, "read back")
            await advance(copy.world.clock, 8 * DAY_S)
            await backup
        await check_restores(copy)

    run(story)


def test_few_changes_cause_a_snapshot_only_after_the_recovery_period():
    async def story(copy, _objects):
        manifests.SNAPSHOT_AFTER_PERIODS = periods  # `run` puts it back with the other sizes
        await fill(copy)
        first = (await folder_of(copy).manifest()).snapshots[-1].name
        for days, is_same in ((34, True), (2, False)):
            await copy.write()
            await advance(copy.world.clock, days * DAY_S)
            await copy.write()
            await copy.back_up()
            await asyncio.sleep(10)
            assert ((await folder_of(copy).manifest()).snapshots[-1].name == first) == is_same
        await check_restores(copy)

    periods = manifests.SNAPSHOT_AFTER_PERIODS
    run(story)


async def fail_over_thrice(copy, reads, total):
    """Kill auto-admin each time that another quarter of `total` bytes has been read."""
    for quarter in (1, 2, 3):
        await copy.expect(lambda quarter=quarter: reads.total() > quarter * total / 4, "read")
        assert reads.total() < total
        await copy.fail_over()


@plain_and_encrypted
def test_a_read_back_goes_on_after_failovers(encrypted):
    async def story(copy, _objects):
        await fill(copy)
        runs = await snapshot_runs(copy)
        total = sum(each.size for each in runs)
        reads, copy.world.store.delay_s, positions = count_reads(copy, runs), 0.02, set()

        async def note_position(key):
            if "/manifests/" in key and (counting := (await folder_of(copy).manifest()).counting):
                positions.add(counting.position)

        watch(copy.world.store, "put", note_position)
        with patch.object(read_back, "STEPS_PER_SAVE", 1):
            await asyncio.gather(copy.back_up(), fail_over_thrice(copy, reads, total))
        assert reads.total() < 1.4 * total
        assert positions
        ((_, source, _),) = copy.backups.values()
        folder = TableFolder(copy.world.store, source.root, source.table, unlock)
        keys = {next_key(item.key) async for page in items_of(folder, source, ALL_KEYS) for item in page}
        assert positions.isdisjoint(keys) if encrypted else positions <= keys
        await check_restores(copy)
        assert (await folder_of(copy).manifest()).counting is None

    run(story, encrypted=encrypted)


def test_a_scrub_goes_on_after_failovers_and_the_next_one_begins_anew():
    async def story(copy, _objects):
        await fill(copy)
        runs = await snapshot_runs(copy)
        total = sum(each.size for each in runs)
        reads, copy.world.store.delay_s = count_reads(copy, runs), 0.02
        for disturb in (fail_over_thrice, None):
            reads.clear()
            await advance(copy.world.clock, 8 * DAY_S)
            if disturb:
                await disturb(copy, reads, total)
            await copy.expect(lambda: all(reads[each.name] for each in runs), "scrub all runs")
            await asyncio.sleep(5)
            assert reads.total() < 1.2 * total

    run(story)
