"""A fork that cannot copy yet, beside a history that has deleted the backups which they shared."""

import asyncio

import pytest

from tests.simulation.archive.stories import DAY_S, context_of, folder_of, parted, problems, restored, run, watch
from tests.simulation.scenarios.histories import TABLE, ClusterCopy, archived_items
from tests.support.simulated.objects import MemoryObjectStore
from trizone.autoadmin.archive.read_back import ReadBack
from trizone.cluster.archive.catalog_copy import read_latest
from trizone.cluster.archive.manifest import TableManifest
from trizone.cluster.archive.records import BACKUPS
from trizone.cluster.objects.store import StoreUnavailableError
from trizone.router.backups import restore_job

pytestmark = pytest.mark.extended

PINNED = "is still copying from this history"


async def pass_time(copy, seconds):
    copy.world.clock.skew += seconds
    await asyncio.sleep(4)


async def assert_restorable(copy):
    for key, (_, _, items) in copy.backups.items():
        assert await archived_items(copy.world.store, BACKUPS.get(copy.topology.records, key).source) == items


def deleted_backups(other):
    return [key for key in other.world.store.objects if key.startswith(f"clusters/{other.root.name}/backups/")]


def refuse(store, method, part):
    async def refusal(key):
        if part in key:
            raise StoreUnavailableError(f"{key}: Permission denied")

    watch(store, method, refusal)


def pins(objects):
    return {key for key in objects if key.startswith("pins/")}


@pytest.mark.rotating
def test_a_full_disk_frees_what_a_fork_needs_only_after_it_has_copied(monkeypatch):
    logged = []
    monkeypatch.setattr("trizone.autoadmin.archive.archiver._log.warning", lambda text, *at: logged.append(text % at))

    async def story(fork, objects):
        async with parted(fork, "reserve") as (other, disk):
            await pass_time(fork, 61)
            assert context_of(other).is_short_of_space
            await assert_restorable(fork)
            assert f"clusters/{fork.root.name} {PINNED}" in problems(other)
            assert "".join(logged).count(PINNED) == 1
            await other.write()
            await fork.write()
            disk.state = "ample"
            await other.expect(lambda: not deleted_backups(other), "free the space")
            await assert_restorable(fork)
            assert (PINNED in problems(other), pins(objects)) == (False, set())

    run(story)


@pytest.mark.slow
def test_a_pin_lasts_while_its_fork_runs_and_one_grace_period_more():
    async def story(fork, objects):
        async with parted(fork, "tight") as (other, _):
            for _ in range(3):
                await pass_time(fork, 0.6 * DAY_S)
            await assert_restorable(fork)
            assert len(pins(objects)) == 2
            await fork.stop()
            await pass_time(fork, 0.9 * DAY_S)
            assert deleted_backups(other)
            await pass_time(fork, 0.2 * DAY_S)
            await other.expect(lambda: not deleted_backups(other), "free the space")

    run(story)


@pytest.mark.slow
def test_a_pin_that_cannot_be_renewed_is_reported_and_still_holds():
    async def story(fork, _):
        async with parted(fork, "reserve") as (_, disk):
            disk.state = "full"
            await pass_time(fork, 0.5 * DAY_S)
            assert "cannot renew its pin" in problems(fork)
            await assert_restorable(fork)
            disk.state = "reserve"
            await asyncio.sleep(3)
            await pass_time(fork, 0.7 * DAY_S)
            await assert_restorable(fork)

    run(story)


@pytest.mark.slow
def test_a_fork_of_a_fork_pins_both_parents():
    async def story(fork, _):
        async with parted(fork, "tight") as (other, _):
            await fork.stop()
            second = ClusterCopy(fork.world, "second", fork)
            try:
                await fork.start()
                while fork.backups:
                    await fork.delete_backup()
                await asyncio.sleep(2)
                await fork.stop()
                await second.start()
                await second.expect(lambda: len(second.root.lineage) == 3, "fork")
                for _ in range(3):
                    await pass_time(fork, 0.6 * DAY_S)
                await assert_restorable(second)
                assert f"clusters/{second.root.name} {PINNED}" in problems(other)
            finally:
                await second.cluster.close()

    run(story)


@pytest.mark.slow
def test_a_backup_that_is_lost_already_pins_nothing():
    async def story(fork, objects):
        async with parted(fork, "tight") as (other, disk):
            del objects[max(deleted_backups(other))]
            disk.state = "ample"
            await fork.expect(lambda: "cannot be restored" in problems(fork), "miss the backup")
            await fork.expect(lambda: not pins(objects), "remove its pin")

    run(story)


@pytest.mark.slow
def test_a_pin_keeps_merged_changes_until_the_operator_deletes_it():
    """Merged runs have no grace period, and the fork of a running cluster may inherit them."""

    async def story(copy, objects):
        await copy.note_moment()
        await copy.write()
        await copy.note_moment()
        small = {folder_of(copy).data + run.name for run in (await folder_of(copy).manifest()).runs}
        objects[pin := f"pins/fork/{copy.root.name}/{'9' * 14}"] = objects["pins/desktop.ini"] = b""
        for _ in range(20):
            await copy.write()
            await copy.note_moment()
        await asyncio.sleep(4)
        assert small - {folder_of(copy).data + run.name for run in (await folder_of(copy).manifest()).runs}
        assert small <= objects.keys()
        del objects[pin]
        await copy.expect(lambda: not small <= objects.keys(), "free the space")

    run(story)


@pytest.mark.rotating
def test_a_fork_that_gives_up_what_it_inherits_stops_waiting_for_space():
    async def story(fork, objects):
        await fork.note_moment()
        async with parted(fork, "tight"):
            while fork.backups:
                await fork.delete_backup()
            await asyncio.sleep(3)
            assert pins(objects)
            await fork.end_recovery()
            await fork.expect(lambda: not pins(objects), "remove its pin")

    run(story)


@pytest.mark.slow
def test_a_restore_from_the_former_folder_keeps_the_pin(monkeypatch):
    async def story(fork, objects):
        async def fill_later(*arguments):
            await copied.wait()
            await fill(*arguments)

        copied, fill = asyncio.Event(), restore_job._fill
        monkeypatch.setattr(restore_job, "_fill", fill_later)
        async with parted(fork, "reserve") as (_, disk):
            arn, _, items = max(fork.backups.values(), key=lambda each: each[0])
            restoring = asyncio.create_task(fork.restored("RestoreTableFromBackup", BackupArn=arn))
            await pass_time(fork, 61)
            disk.state = "ample"
            await fork.expect(lambda: "Tables that still need" not in problems(fork), "copy")
            await asyncio.sleep(15)
            assert "may still need" in problems(fork)
            copied.set()
            assert await restoring == items
            await fork.expect(lambda: not pins(objects), "remove its pin")

    run(story)


@pytest.mark.rotating
@pytest.mark.parametrize("sign", ["status", "pin"])
def test_a_fork_lets_go_of_its_parent_only_when_its_own_folder_is_whole(sign):
    async def story(fork, objects):
        async def slowly(key):
            if key.startswith("catalogs/"):
                await asyncio.sleep(2)

        await fork.back_up()
        await fork.stop()
        other = ClusterCopy(fork.world, "other", fork)
        try:
            await other.start()
            await other.delete_backup()
            await other.stop()
        finally:
            await other.cluster.close()
        watch(fork.world.store, "put", slowly)
        watch(fork.world.store, "get", slowly)
        await fork.start()
        if sign == "pin":
            await fork.expect(lambda: pins(objects), "pin")
            await fork.expect(lambda: not pins(objects), "remove its pin")
        else:
            await fork.expect(lambda: "has forked" in (text := problems(fork)) and "still need" not in text, "copy")
        alone = MemoryObjectStore()
        alone.objects = {key: data for key, data in objects.items() if fork.root.name in key}
        latest = await read_latest(alone, fork.root.name)
        for key, (_, _, items) in fork.backups.items():
            assert await archived_items(alone, latest.backups[key].source) == items

    run(story)


@pytest.mark.slow
def test_a_fork_that_cannot_copy_its_catalog_keeps_its_pin_while_it_has_backups():
    async def story(fork, objects):
        async with parted(fork, "tight") as (_, disk):
            refuse(fork.world.store, "put", "catalogs/")
            disk.state = "ample"
            await fork.expect(lambda: "may still need" in problems(fork), "copy")
            for _ in range(3):
                await pass_time(fork, 0.6 * DAY_S)
            latest = await read_latest(fork.world.store, fork.root.name)
            for key, (_, _, items) in fork.backups.items():
                assert await archived_items(fork.world.store, latest.backups[key].source) == items
            while fork.backups:
                await fork.delete_backup()
            await fork.expect(lambda: not pins(objects), "remove its pin")

    run(story)


@pytest.mark.slow
def test_a_fork_needs_its_parent_until_an_inherited_system_backup_is_finished(monkeypatch):
    async def read_later(*arguments):
        await asyncio.sleep(0.1)
        return is_readable and await read(*arguments)

    async def story(fork, objects):
        nonlocal is_readable
        await fork.note_moment()
        await fork.call("DeleteTable", TableName=TABLE)
        await fork.stop()
        other = ClusterCopy(fork.world, "other", fork)
        try:
            await other.start()
            await asyncio.sleep(3)
        finally:
            await other.cluster.close()
        await fork.start()
        await fork.expect(lambda: "has forked" in problems(fork), "fork")
        await asyncio.sleep(10)
        assert ("still need" in problems(fork), bool(pins(objects))) == (True, True)
        is_readable = True
        await fork.expect(lambda: "still need" not in problems(fork), "finish the backup")

    is_readable, read = False, ReadBack.step
    monkeypatch.setattr(ReadBack, "step", read_later)
    run(story)


@pytest.mark.rotating
def test_a_fork_of_a_fork_restores_what_only_the_middle_history_still_has():
    async def story(fork, _):
        async with parted(fork, "reserve") as (other, disk):
            await fork.stop()
            second = ClusterCopy(fork.world, "second", fork)
            try:
                await fork.start()
                await pass_time(fork, 61)
                disk.state = "ample"
                await other.expect(lambda: not deleted_backups(other), "free the space")
                disk.state = "tight"
                await second.start()
                await second.expect(lambda: "waits for free space" in problems(second), "wait")
                await assert_restorable(second)
            finally:
                await second.cluster.close()

    run(story)


def test_a_fork_that_cannot_pin_still_copies_its_catalog():
    async def story(fork, _):
        refuse(fork.world.store, "put", "pins/")
        async with parted(fork, "tight"):
            assert "cannot renew its pin" in problems(fork)
            assert (await read_latest(fork.world.store, fork.root.name)).backups.keys() == fork.backups.keys()

    run(story)


@pytest.mark.rotating
def test_pins_that_cannot_be_deleted_do_not_pile_up_and_end_after_the_copy():
    async def story(fork, objects):
        refuse(fork.world.store, "delete", "pins/")
        async with parted(fork, "tight") as (other, disk):
            for _ in range(3):
                await pass_time(fork, 0.6 * DAY_S)
            await asyncio.sleep(10)
            await assert_restorable(fork)
            assert len(pins(objects)) == 4
            disk.state = "ample"
            await fork.expect(lambda: "still need" not in problems(fork), "copy")
            await pass_time(fork, 1.1 * DAY_S)
            await other.expect(lambda: not deleted_backups(other), "free the space")
            assert (len(pins(objects)), "Permission denied" in problems(fork)) == (4, True)

    run(story)


@pytest.mark.slow
@pytest.mark.parametrize(("was_copied", "part"), [(True, "catalogs/"), (False, "catalogs/"), (False, "/catalog")])
def test_a_new_leader_that_cannot_copy_the_catalog_pins_only_if_a_stored_copy_names_the_parent(was_copied, part):
    async def story(fork, objects):
        async with parted(fork, "tight") as (_, disk):
            disk.state = "ample"
            if was_copied:
                await fork.expect(lambda: not pins(objects), "remove its pin")
            refuse(fork.world.store, "put", part)
            await fork.expect(lambda: "Tables that still need" not in problems(fork), "copy")
            await asyncio.sleep(4)
            await fork.fail_over()
            await fork.expect(lambda: "Permission denied" in problems(fork), "try to copy the catalog")
            await asyncio.sleep(10)
            assert (not pins(objects), "still need" not in problems(fork)) == (was_copied, was_copied)

    run(story)


@pytest.mark.slow
@pytest.mark.parametrize("parent_has", ["the backup", "a damaged backup", "only the moment"])
def test_an_inherited_system_backup_without_its_tables_manifest_ends_its_pin(monkeypatch, parent_has):
    async def read_later(*arguments):
        await asyncio.sleep(0.1)
        return is_readable and await read(*arguments)

    async def no_manifest(*_):
        return TableManifest()

    async def story(fork, objects):
        nonlocal is_readable
        await fork.note_moment()
        await fork.call("DeleteTable", TableName=TABLE)
        await fork.stop()
        other, is_readable = ClusterCopy(fork.world, "other", fork), "backup" in parent_has
        try:
            await other.start()
            await asyncio.sleep(5)
            if parent_has == "a damaged backup":
                objects |= {key: data[:-1] for key, data in objects.items() if "/data/" in key}
            await fork.start()
            await fork.expect(lambda: "has forked" in problems(fork), "fork")
            await asyncio.sleep(10)
            assert (pins(objects), "cannot be finished" in problems(fork)) == (set(), parent_has != "the backup")
            is_readable, is_intact = True, parent_has != "a damaged backup"
            await asyncio.sleep(20)
        finally:
            await other.cluster.close()
        (shown,) = (await fork.call("ListBackups", BackupType="SYSTEM"))["BackupSummaries"]
        assert shown["BackupStatus"] == ("AVAILABLE" if is_intact else "CREATING")
        for key in [key for key in objects if fork.root.name not in key]:
            del objects[key]
        assert not is_intact or await restored(fork, [shown["BackupArn"]]) == fork.items

    is_readable, read = False, ReadBack.step
    monkeypatch.setattr(ReadBack, "step", read_later)
    monkeypatch.setattr("trizone.autoadmin.archive.writer.inherited_manifest", no_manifest)
    monkeypatch.setattr("trizone.autoadmin.archive.backups.TRY_AGAIN_S", 15)
    run(story)
