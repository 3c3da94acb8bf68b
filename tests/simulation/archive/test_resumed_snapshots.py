"""A snapshot goes on where it was after a restart of any process, unless its work can no longer be trusted."""

import asyncio
from contextlib import nullcontext
from random import Random
from unittest.mock import patch

import pytest

from tests.simulation.archive.snapshots import (
    ITEMS,
    archiver_of,
    assert_finishes,
    begin_backup,
    fill,
    leader_of,
    partitions_of,
    traffic_of,
)
from tests.simulation.archive.stories import advance, folder_of, problems, run
from tests.simulation.checkers.restores import recovery_request
from tests.simulation.harness.noticed import logged_errors
from tests.simulation.harness.old_sources import old_sources
from tests.simulation.scenarios.histories import TABLE, ClusterCopy
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.autoadmin.archive import snapshot, snapshot_part
from trizone.cluster.archive.records import BACKUPS
from trizone.storagenode.feeds.archive_feed import ArchiveFeed

pytestmark = pytest.mark.extended


async def fail_over(copy):
    await copy.cluster.auto_admin.crash()
    copy.cluster.start()
    await copy.elected()


async def three_failovers(copy, traffic):
    for _ in range(3):
        assert await traffic.passes(ITEMS // 4)
        await fail_over(copy)
        await copy.write()


async def half_done(copy, traffic):
    """Begin a backup, and return it once half of its snapshot is recorded."""
    await fill(copy)
    backup = await begin_backup(copy)
    assert await traffic.passes(ITEMS // 2)
    assert archiver_of(copy).manifest.unfinished
    return backup


async def stored_runs(copy):
    """The names of the runs that the archive's manifest has of the unfinished snapshot."""
    folder = folder_of(copy)
    return [run.name for each in (await folder.manifest()).unfinished.lists for run in await folder.runs(each)]


async def runs_of_snapshot(copy):
    """Those of the only backup."""
    (backup,) = BACKUPS.all(copy.topology.records).values()
    return (await folder_of(copy).contents(backup.source)).snapshot


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(("partitions", "encrypted"), [(6, False), (1, True), (24, False)])
def test_three_failovers_add_at_most_a_fifth_to_a_backup(partitions, encrypted):
    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy) as traffic:
            backup = await begin_backup(copy)
            await three_failovers(copy, traffic)
            await assert_finishes(copy, backup)
        assert traffic.uploaded <= 1.2 * len(backup[1])
        arn = f"arn:aws:dynamodb:us-east-1:000000000000:table/{backup[0]}"
        assert await copy.restored("RestoreTableFromBackup", BackupArn=arn) == backup[1]

    run(story, auto_admins=3, partitions=partitions, encrypted=encrypted)


def test_the_snapshot_of_a_recovery_window_resumes_and_counts_its_earlier_items():
    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy) as traffic:
            await copy.call("UpdateContinuousBackups", **recovery_request(TABLE))
            await three_failovers(copy, traffic)
            await copy.expect(lambda: archiver_of(copy) and archiver_of(copy).snapshot, "resume")
            assert await until(lambda: archiver_of(copy).snapshot.copied_items > ITEMS // 2, 1)
            await copy.note_moment()
        assert traffic.uploaded <= 1.2 * len(copy.items)
        time, items = copy.moments[-1]
        assert await copy.restored("RestoreTableToPointInTime", SourceTableName=TABLE, RestoreDateTime=time) == items

    run(story, partitions=4)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("event", ["kill", "hand-over", "split", "split and failover", "restart of all"])
def test_a_large_partition_keeps_its_progress(event):
    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy) as traffic:
            backup = await begin_backup(copy)
            assert await traffic.passes(ITEMS * (0.7 if event == "split and failover" else 0.9))
            leader = leader_of(copy, *partitions_of(copy))
            if event == "kill":
                await leader.crash()
            elif event == "hand-over":
                leader.hand_over_all()
            elif event == "restart of all":
                await copy.stop()
                await copy.start()
            else:
                await copy.split()
            if event == "split and failover":
                assert await traffic.passes(ITEMS // 10)
                await fail_over(copy)
            await assert_finishes(copy, backup)
        assert traffic.uploaded < 1.1 * len(copy.items)

    run(story, partitions=1)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("request_s", [0.02, 0.001])
def test_a_busy_old_nodes_verification_waits_for_the_rate_limit_only_if_its_steps_are_quicker(request_s):
    asked_at, limit_s = [], snapshot_part.VERIFY_STEP_BYTES / (8 << 20)

    async def read_items(*arguments, verifies, real=snapshot_part.read_items):
        if not verifies or len(asked_at) == 50:
            pages.append(await real(*arguments, verifies=verifies))
            return pages[-1]
        asked_at.append(asyncio.get_running_loop().time())
        await asyncio.sleep(request_s)
        found = pages[-1].reply.statistics.archive
        found.verifying = found.busy = True
        return pages[-1]

    async def story(copy, _):
        await fill(copy)
        with patch.object(snapshot_part, "read_items", read_items):
            await assert_finishes(copy, await begin_backup(copy))
        assert (asked_at[-1] - asked_at[0]) / 49 == pytest.approx(max(request_s, limit_s), rel=0.05)

    pages = []
    with old_sources():
        run(story, partitions=1)


@pytest.mark.rotating
def test_a_resumed_part_gives_up_the_items_of_an_old_source_that_is_gone():
    async def story(copy, _):
        with traffic_of(copy) as traffic:
            backup = await half_done(copy, traffic)
            unverified = await stored_runs(copy)
            await copy.stop()
            await copy.start()
            await assert_finishes(copy, backup)
        assert not {run.name for run in await runs_of_snapshot(copy)}.intersection(unverified)

    with old_sources():
        run(story, partitions=1)


@pytest.mark.rotating
def test_the_sweep_spares_an_unfinished_snapshot_and_then_deletes_its_leftovers():
    async def story(copy, objects):
        with traffic_of(copy) as traffic:
            backup = await half_done(copy, traffic)
            recorded = await stored_runs(copy)
            with patch.object(snapshot.SnapshotCopy, "step", lambda _: asyncio.sleep(0)):
                await fail_over(copy)
                await advance(copy.world.clock, 2 * 86_400)  # ends the grace period of the former manifests
                await asyncio.sleep(5)
            await assert_finishes(copy, backup)
        assert {run.name for run in await runs_of_snapshot(copy)} >= set(recorded)
        folder = folder_of(copy)
        contents = await folder.contents(BACKUPS.get(copy.topology.records, backup[0]).source)
        await asyncio.sleep(3)
        await advance(copy.world.clock, 2 * 86_400)
        needed = {folder.data + run.name for run in contents.runs}
        await copy.expect(lambda: {key for key in objects if key.startswith(folder.data)} == needed, "sweep")

    run(story)


@pytest.mark.rotating
def test_the_sweep_spares_a_run_whose_upload_takes_long():
    async def story(copy, _):
        async def get(key, *more, real=copy.world.store.get):
            if not delayed and any(map(key.endswith, archiver_of(copy)._writer.uploading)):
                delayed.append(key)
                data = await real(key, *more)
                await asyncio.sleep(8)
                return data
            return await real(key, *more)

        delayed = []
        with traffic_of(copy) as traffic, logged_errors() as errors:
            backup = await half_done(copy, traffic)
            copy.world.store.get = get
            await assert_finishes(copy, backup)
        assert (len(delayed), errors) == (1, [])

    run(story, partitions=4)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("lost", ["list", "run", "scrubbed run"])
def test_damage_to_an_unfinished_snapshot_is_copied_again(lost):
    async def story(copy, objects):
        with traffic_of(copy) as traffic:
            backup = await half_done(copy, traffic)
            folder = folder_of(copy)
            await copy.cluster.auto_admin.crash()
            name = (await folder.manifest()).unfinished.lists[0].name
            if lost != "list":
                name = (await folder.runs((await folder.manifest()).unfinished.lists[0]))[0].name
            del objects[folder.data + name]
            copy.cluster.start()
            await copy.elected()
            if lost == "scrubbed run":
                await advance(copy.world.clock, 8 * 86_400)
            await assert_finishes(copy, backup)
        # Only a read-back would find the run's loss, after a whole snapshot.
        assert (traffic.uploaded >= 2 * ITEMS) == (lost == "run")

    run(story)


def test_a_snapshot_begins_again_after_a_gap_in_the_changes(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.feeds.archive_feed.STALLED_S", 2.0)

    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy) as traffic:
            await copy.call("UpdateContinuousBackups", **recovery_request(TABLE))
            assert await traffic.passes(ITEMS // 2)
            outdated = await stored_runs(copy)
            await copy.cluster.auto_admin.crash()
            with patch("trizone.storagenode.feeds.archive_feed.ArchiveFeeds.must_give_up", return_value=True):
                for key in [key for key in copy.items if key.endswith("7")]:
                    await copy.call("DeleteItem", TableName=TABLE, Key={"id": {"S": key}})
                    del copy.items[key]
                await asyncio.sleep(15)
            copy.cluster.start()
            await copy.elected()
            await assert_finishes(copy, await begin_backup(copy))
        assert not {run.name for run in await runs_of_snapshot(copy)}.intersection(outdated)

    with logged_errors() as errors:  # a backup's count would reject the snapshot too, with an error
        run(story)
    assert errors == []


@pytest.mark.rotating
def test_a_snapshot_begins_again_when_encryption_is_turned_on():
    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy) as traffic:
            await copy.call("UpdateContinuousBackups", **recovery_request(TABLE))
            assert await traffic.passes(ITEMS * 0.8)
            with patch.object(snapshot.SnapshotCopy, "step", lambda _: asyncio.sleep(0)):
                await copy.stop()
                copy.cluster.keys.configured = True
                await copy.start()
                await copy.expect(lambda: archiver_of(copy) and archiver_of(copy).manifest.keys, "encrypt")
            assert await traffic.passes(ITEMS // 2)
            archiver = archiver_of(copy)
            assert all(run.is_sealed for run in archiver.snapshot.runs)
            assert partitions_of(copy)[0].low not in archiver.manifest.unfinished.parts
            await assert_finishes(copy, await begin_backup(copy))

    run(story, partitions=12)


@pytest.mark.rotating
def test_a_copy_of_the_cluster_does_not_resume_a_snapshot_with_writes_that_it_lacks():
    """The original's changes are polled rarely, so only the record of its progress makes it save them."""

    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy, read_s=0.5) as traffic:
            await copy.call("UpdateContinuousBackups", **recovery_request(TABLE))
            await asyncio.sleep(3)
            other = ClusterCopy(copy.world, "other", copy)
            for key in [key for key in copy.items if key.endswith("7")]:
                await copy.call("PutItem", TableName=TABLE, Item={"id": {"S": key}, "version": {"N": "-1"}})
            assert await traffic.passes(ITEMS // 2)
            outdated = await stored_runs(copy)
            await copy.stop()
        try:
            await other.start()
            await other.elected()
            await assert_finishes(other, await begin_backup(other))
            assert not {run.name for run in await runs_of_snapshot(other)}.intersection(outdated)
        finally:
            await other.cluster.close()

    run(story, partitions=12, archive_interval=60)


@pytest.mark.rotating
def test_the_other_partitions_are_recorded_and_resumed_while_one_fails():
    async def story(copy, _):
        def read(feed, request, real=ArchiveFeed.read):
            rows = real(feed, request)
            rows.crc ^= feed.hosted.partition_id == failing
            return rows

        await fill(copy)
        failing = partitions_of(copy)[1].id
        with traffic_of(copy, read_s=1) as traffic:
            backup = await begin_backup(copy)
            with patch.object(ArchiveFeed, "read", read):
                assert await traffic.passes(ITEMS // 2)
                await fail_over(copy)
                await copy.expect(
                    lambda: (each := archiver_of(copy)) and each.snapshot and each.snapshot.is_read, "read"
                )
                assert f"Partition {failing} does not answer" in problems(copy)
            await assert_finishes(copy, backup)
        assert traffic.uploaded < 1.4 * ITEMS

    run(story, partitions=6)


@pytest.mark.parametrize("seed", tiered(extended=[1, 2], slow=range(3, 8), soak=range(8, 120)))
def test_a_snapshot_is_exact_after_any_series_of_restarts_and_splits(seed):
    dice = Random(seed)
    sources = old_sources if seed % 2 else nullcontext

    async def restart_node(copy):
        await dice.choice(copy.cluster.nodes).crash()
        await asyncio.sleep(dice.uniform(0, 2))
        copy.cluster.start()

    async def hand_over(copy):
        dice.choice(copy.cluster.nodes).hand_over_all()

    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy, read_s=0.3) as traffic, logged_errors() as errors:
            backup = await begin_backup(copy)
            while await traffic.passes(dice.randrange(10, 80)):
                key = dice.choice(sorted(copy.items))
                await copy.call("PutItem", TableName=TABLE, Item={"id": {"S": key}, "version": {"N": "-1"}})
                await copy.write()
                events = fail_over, fail_over, restart_node, hand_over, ClusterCopy.split, ClusterCopy.lose_archive
                await dice.choice(events)(copy)
            await assert_finishes(copy, backup)
        assert not [each.getMessage() for each in errors if "snapshot" in each.msg or "damaged" in each.msg]

    with sources():
        run(story, partitions=dice.choice((1, 3, 8)), encrypted=dice.random() < 0.3, auto_admins=dice.choice((1, 3)))
