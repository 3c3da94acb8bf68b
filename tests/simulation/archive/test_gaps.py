"""An outage of the archive costs only its own gap: all other times stay exact until they expire."""

import asyncio
from functools import partial
from unittest.mock import patch

import msgspec
import pytest
from msgspec.structs import replace

from tests.simulation.archive.past_times import check_exact, check_in_gap, exported, refusals, start_export
from tests.simulation.archive.stories import DAY_S, advance, first_moment, folder_of, moment, run
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.simulation.followers.fates import LAGGING, OLD_CATALOG, TwoZonesLost
from tests.simulation.scenarios.histories import SETTINGS, TABLE, ClusterCopy
from tests.support.mutants.patches import edited, replaced, wrapped
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.simulated.machine import true_time
from tests.support.waiting import until
from trizone.autoadmin.archive.partitions import read_partition
from trizone.cluster.archive.catalog_copy import copy_of
from trizone.cluster.archive.records import ENDED_WINDOWS, ROOTS
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.features import Feature
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import unavailable
from trizone.operator_tools.backup.verify import ArchiveCheck
from trizone.toolkit.client.window_status import broken_windows, describe_windows

ARCHIVER = "trizone.autoadmin.archive"


def with_small_backlog(story, **options):
    """Run a story in which nodes give up any changes that the archive has not taken within seconds."""
    with (
        patch.dict(SETTINGS, archive_backlog_bytes=1),
        patch("trizone.storagenode.feeds.reader_loop.TICK_INTERVAL_S", 1.0),
        patch("trizone.storagenode.feeds.archive_feed.STALLED_S", 3.0),
        patch("tests.simulation.harness.client.TIMEOUT_RANGE_S", (20, 20)),
    ):
        run(story, **options)


def archive_status(copy):
    return copy.cluster.auto_admin.service.archive.status()


async def outage(copy, meanwhile=None):
    """Write while the archive is away for longer than the nodes wait. Return a time between those writes."""
    copy.world.store.available = False
    await copy.write()
    await asyncio.sleep(1)
    during = true_time()
    if meanwhile:
        await meanwhile()
    for _ in range(8):
        await copy.write()
        await asyncio.sleep(1)
    copy.world.store.available = True
    return during


async def described(copy):
    shown = await copy.call("DescribeContinuousBackups", TableName=TABLE)
    recovery = shown["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]
    return recovery["EarliestRestorableDateTime"], recovery["LatestRestorableDateTime"]


async def verified_periods(copy):
    report = await ArchiveCheck(copy.world.store, read_data=True).verify(copy_of(copy.topology, true_time()))
    assert report.is_clean, report
    return [(each.period.first / 1000, each.period.last / 1000) for each in report.findings if each.kind == "window"]


async def forget_parents(copy, objects):
    """Delete the histories that the cluster has forked from, once it has copied what it needs."""
    archiver = copy.cluster.auto_admin.service.archive._table_archiver(folder_of(copy).table)
    await copy.expect(lambda: not archiver.is_inheriting, "copy its parent's objects")
    await asyncio.sleep(2)
    for key in [key for key in objects if any(parent in key for parent in copy.root.lineage[1:])]:
        del objects[key]


async def one_outage(copy, _):
    before = await first_moment(copy)
    await asyncio.sleep(5)
    idle = true_time(), dict(copy.items)  # no manifest has this time, because an idle table writes none
    await asyncio.sleep(5)
    during = await outage(copy)
    after = await first_moment(copy)
    await asyncio.sleep(2)
    await check_exact(copy, after, idle, before)
    await check_in_gap(copy, during)

    earliest, latest = await described(copy)
    assert during < earliest == int(earliest) < latest
    await check_in_gap(copy, earliest - 1.001)
    request = {"SourceTableName": TABLE, "RestoreDateTime": earliest}
    assert isinstance(await copy.restored("RestoreTableToPointInTime", **request), dict)

    (window,) = broken_windows(archive_status(copy))
    old, new = window.periods
    assert old.first < before[0] < idle[0] < old.last < during < new.first <= earliest, "the periods are wrong"
    assert await verified_periods(copy) == [(old.first, old.last), (new.first, new.last)]
    lines = list(describe_windows([window]))
    assert [(line.startswith(f"{TABLE} is restorable from "), line.endswith(" on")) for line in lines] == [
        (True, False),
        (True, True),
    ]
    assert not archive_status(copy).problems

    # A router of release 0.7.0 reads only these fields, and accepts every time between them.
    request = admin_pb2.ArchiveRequest(cluster_id=copy.topology.cluster_id, table=folder_of(copy).table)
    answer = await copy.cluster.auto_admin.service.archive.answer(request.SerializeToString())
    assert admin_pb2.ArchiveReply.FromString(answer).earliest_ms / 1000 == new.first, "an older router spans the gap"
    assert (await folder_of(copy).manifest()).recovery_since / 1000 == new.first


async def exports(copy, _):
    router = copy.cluster.routers[0]
    await router.crash()
    router._settings = replace(router._settings, incremental_export_seconds_min=0)
    await copy.start()
    start, _ = await first_moment(copy)
    end, items = await moment(copy)
    await outage(copy)
    after, _ = await first_moment(copy)
    assert len(await exported(copy, ExportTime=end)) == len(items)

    def between(first, last):
        period = {"ExportFromTime": first, "ExportToTime": last}
        return {"ExportType": "INCREMENTAL_EXPORT", "IncrementalExportSpecification": period}

    (change,) = await exported(copy, **between(start, end))
    assert change["NewImage"]["version"]["N"] == items["last"]
    answer = await start_export(copy, **between(start, after))
    assert "the archive lacks the table's changes" in str(answer), "an export spans a gap"


async def outages_splits_and_a_fork(copy, objects):
    moments, gaps = [await first_moment(copy)], []
    for meanwhile in (copy.split, copy.fail_over, None):
        gaps.append(await outage(copy, meanwhile))
        moments.append(await first_moment(copy))
    await asyncio.sleep(3)
    await copy.stop()
    fork = ClusterCopy(copy.world, "fork", copy)
    try:
        await copy.start()
        await copy.note_moment()
        await copy.stop()
        await fork.start()
        await fork.expect(lambda: fork.root.fork, "fork")
        moments.append(await first_moment(fork))
        await forget_parents(fork, objects)
        await check_exact(fork, *reversed(moments))
        for time in gaps:
            await check_in_gap(fork, time)
        assert len(await verified_periods(fork)) == 4
    finally:
        await fork.cluster.close()


async def before_the_next_snapshot(copy, _):
    before = await first_moment(copy)
    during = await outage(copy)
    with patch(f"{ARCHIVER}.table_archiver.needs_snapshot", lambda *_: False):
        await copy.expect(lambda: archive_status(copy).broken_windows, "notice the gap")
        await check_exact(copy, before)
        await check_in_gap(copy, during)
        earliest, latest = await described(copy)
        assert earliest < before[0] < latest < during
        assert archive_status(copy).broken_windows[0].is_interrupted
        assert len(await exported(copy)) == len(copy.items), "an export of the present is stale"
    await copy.call("DeleteTable", TableName=TABLE)
    (backup,) = (await copy.call("ListBackups", BackupType="SYSTEM"))["BackupSummaries"]
    assert await copy.restored("RestoreTableFromBackup", BackupArn=backup["BackupArn"]) == copy.items


async def expiry(copy, objects):
    await copy.call("UpdateContinuousBackups", **recovery_request(TABLE, RecoveryPeriodInDays=2))
    before = await first_moment(copy)
    folder = folder_of(copy)
    (snapshot,) = (await folder.manifest()).snapshots
    await outage(copy)
    await copy.note_moment()
    await advance(copy.world.clock, 1.5 * DAY_S)
    await copy.note_moment()
    await asyncio.sleep(3)
    request = {"SourceTableName": TABLE, "RestoreDateTime": before[0]}
    assert await copy.restored("RestoreTableToPointInTime", **request) == before[1]
    for _ in range(3):  # the rest of the recovery period, and the grace period
        await advance(copy.world.clock, DAY_S)
        await copy.note_moment()
        await asyncio.sleep(3)
    await copy.call("UpdateContinuousBackups", **recovery_request(TABLE, RecoveryPeriodInDays=35))
    assert "InvalidRestoreTime" in str(
        await copy.call(
            "RestoreTableToPointInTime", ["InvalidRestoreTimeException"], TargetTableName="never", **request
        )
    )
    assert await until(lambda: folder.data + snapshot.name not in objects, 120, 1), "an expired period stays"
    assert not archive_status(copy).broken_windows


async def check_is_gone(copy, time):
    await copy.note_moment()
    await asyncio.sleep(3)
    restore, *_ = await refusals(copy, time)
    assert "must be within" in str(restore), "a time from before the disabling is restorable"
    assert not archive_status(copy).broken_windows
    assert not ENDED_WINDOWS.all(copy.topology.records)


async def disabled_after_an_outage(copy, _):
    time, _ = await first_moment(copy)
    await outage(copy)
    await copy.note_moment()
    await copy.end_recovery()
    await check_is_gone(copy, time)


async def disabled_during_an_outage(copy, _):
    async def switch():
        await copy.end_recovery()
        await copy.call("UpdateContinuousBackups", **recovery_request(TABLE))
        await copy.fail_over()

    time, _ = await first_moment(copy)
    await outage(copy, switch)
    await check_is_gone(copy, time)


async def during_an_upgrade(copy, _):
    with patch.object(Topology, "enabled", lambda _, feature: feature < Feature.RECOVERY_GAPS):
        await first_moment(copy)
        await outage(copy)
        await copy.note_moment()
        assert b"earlier" not in msgspec.json.encode(await folder_of(copy).manifest()), "a new form is stored early"


async def forced_recovery(copy, objects, fate):
    """The archive loses touch with one partition first. Its later changes of the other make no exact time."""
    disaster = TwoZonesLost(copy.cluster, fate)
    await copy.note_moment()
    await disaster.fall_behind(TABLE)
    before = await first_moment(copy)
    silent = copy.topology.partitions_of(folder_of(copy).table)[0].id

    async def read(calls, partition, request):
        if partition.id == silent:
            raise unavailable("The partition does not answer")
        return await read_partition(calls, partition, request)

    with patch(f"{ARCHIVER}.changes.read_partition", read):
        await asyncio.sleep(1)
        during = true_time()
        for _ in range(4):
            await copy.write()
        await asyncio.sleep(3)
        await disaster.strike()
    await disaster.recover()
    await disaster.replace_nodes()
    await copy.note_moment()
    await forget_parents(copy, objects)
    await check_exact(copy, before)
    await check_in_gap(copy, during)


async def rehearsal(original, _, *, is_hot=False, has_restart=False, is_quiet=False):
    """A copy has a forced recovery before it has archived anything, while its original goes on writing.

    With `is_hot`, the original runs while it is copied. The copy then inherits no manifest, or with `has_restart` one
    with a later write. With `is_quiet`, the original writes nothing from the fork until after the recovery.
    """
    before = await first_moment(original)
    await asyncio.sleep(3)
    if not is_hot:
        await original.stop()
    copy = ClusterCopy(original.world, "copy", original)
    try:
        await original.start()
        times = [(await moment(original))[0]]
        if has_restart:
            await original.stop()
            await original.start()
        await original.call("CreateTable", **table_request("other"))  # the copy inherits no later manifest
        await asyncio.sleep(3)
        times.append((await moment(original))[0])
        with patch(f"{ARCHIVER}.changes.read_partition", partial(read_only_in, original)):
            await copy.start()
            await copy.expect(lambda: copy.root.fork, "fork")
            if not is_quiet:
                times.append((await moment(original))[0])
            disaster = TwoZonesLost(copy.cluster, LAGGING)
            await disaster.fall_behind(TABLE)
            await disaster.strike_and_recover()
        if is_quiet:
            times.append((await moment(original))[0])
        await disaster.replace_nodes()
        await copy.write()
        await copy.note_moment()
        for time in times:
            request = {"SourceTableName": TABLE, "TargetTableName": "never", "RestoreDateTime": time}
            restore = await copy.call("RestoreTableToPointInTime", ["InvalidRestoreTimeException"], **request)
            assert "InvalidRestoreTime" in str(restore), "a copy offers its original's writes"
        if not is_hot:
            request = {"SourceTableName": TABLE, "RestoreDateTime": before[0]}
            assert await copy.restored("RestoreTableToPointInTime", **request) == before[1]
    finally:
        await copy.cluster.close()


async def read_only_in(copy, calls, partition, request):
    if calls.topology.records.get(ROOTS.name) != copy.topology.records.get(ROOTS.name):
        raise unavailable("The partition does not answer")
    return await read_partition(calls, partition, request)


STORIES = {
    "one outage": partial(with_small_backlog, one_outage),
    "exports": partial(with_small_backlog, exports),
    "outages, splits and a fork": partial(with_small_backlog, outages_splits_and_a_fork),
    "before the next snapshot": partial(with_small_backlog, before_the_next_snapshot, encrypted=True),
    "expiry": partial(with_small_backlog, expiry),
    "disabled after an outage": partial(with_small_backlog, disabled_after_an_outage),
    "disabled during an outage": partial(with_small_backlog, disabled_during_an_outage),
    "during an upgrade": partial(with_small_backlog, during_an_upgrade),
    "forced recovery": partial(run, partial(forced_recovery, fate=LAGGING)),
    "forced recovery with an old catalog": partial(run, partial(forced_recovery, fate=OLD_CATALOG), auto_admins=3),
}
NOT_EXACT = "in check_exact: assert"

MUTANTS = Mutants()
MUTANTS.add(
    "a gap ends the earlier times",
    STORIES["one outage"],
    "InvalidRestoreTime|" + NOT_EXACT,
    replaced(f"{ARCHIVER}.table_archiver", "with_ended_period", lambda manifest, _: manifest),
)
MUTANTS.add(
    "an idle table's period ends with its last manifest",
    STORIES["one outage"],
    NOT_EXACT,
    edited(f"{ARCHIVER}.table_archiver.TableArchiver", "_stop_following", ", self._polled_through)", ", 0)"),
)
MUTANTS.add(
    "earlier periods are pruned",
    STORIES["one outage"],
    NOT_EXACT,
    edited(f"{ARCHIVER}.upkeep.Upkeep", "_prune", "[*earlier, Period", "[Period"),
)
MUTANTS.add(
    "an older router is offered the gap",
    STORIES["one outage"],
    "an older router spans the gap",
    edited(f"{ARCHIVER}.service.ArchiveService", "_window", "gap.last for gap", "first for gap"),
)
MUTANTS.add(
    "a time in a gap is accepted",
    STORIES["one outage"],
    "a time in a gap gets",
    edited("trizone.cluster.archive.timeline.Timeline", "_reliable", ", *self.gaps]", "]"),
)
MUTANTS.add(
    "an incremental export spans a gap",
    STORIES["exports"],
    "an export spans a gap",
    edited("trizone.cluster.archive.timeline.Timeline", "check_continuous", "in self.gaps", "in ()"),
)
MUTANTS.add(
    "earlier periods never expire",
    STORIES["expiry"],
    "in expiry: assert|an expired period stays",
    replaced(f"{ARCHIVER}.upkeep", "clipped", lambda periods, _: periods),
)
MUTANTS.add(
    "disabling counts as a gap",
    STORIES["disabled during an outage"],
    "a time from before the disabling is restorable",
    replaced("trizone.autoadmin.calls.tables", "with_ended_window", lambda _, change, *__: change),
)
MUTANTS.add(
    "a forced recovery ends the earlier times",
    STORIES["forced recovery"],
    "InvalidRestoreTime|" + NOT_EXACT,
    replaced(f"{ARCHIVER}.lost_history", "with_ended_period", lambda manifest, _: manifest),
)
MUTANTS.add(
    "a period ends with the last change of any partition",
    STORIES["forced recovery"],
    "a time in a gap gets",
    wrapped(f"{ARCHIVER}.lost_history", "with_ended_period", lambda end: lambda saved, _: end(saved, saved.clock)),
)
MUTANTS.add(
    "a fork leaves the earlier times with its parent",
    STORIES["forced recovery with an old catalog"],
    "InvalidRestoreTime|" + NOT_EXACT,
    replaced(f"{ARCHIVER}.lost_history", "_may_inherit", lambda *_: False),
)
MUTANTS.add(
    "the copy of a running cluster keeps all that it inherited",
    partial(run, partial(rehearsal, is_hot=True, has_restart=True)),
    "a copy offers its original's writes",
    replaced(f"{ARCHIVER}.lost_history", "is_within_survivors", lambda *_: True),
)
MUTANTS.add(
    "a parent counts as ended at once",
    partial(run, partial(rehearsal, is_quiet=True)),
    "a copy offers its original's writes",
    replaced(f"{ARCHIVER}.lost_history", "PARENT_SILENT_S", 0.0),
)


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("name", STORIES)
def test_an_outage_costs_only_its_gap(name):
    STORIES[name]()


@pytest.mark.rotating
@pytest.mark.parametrize("options", ["", "is_hot", "is_hot has_restart", "is_quiet"])
def test_a_recovery_in_a_copy_keeps_no_later_time_of_its_original(options):
    run(partial(rehearsal, **dict.fromkeys(options.split(), True)))


class TestMutants(MutantTests):
    mutants = MUTANTS
