"""Under wrong clocks a restore gives the items of the true time or is refused, and nothing expires early."""

import asyncio
import re
from datetime import datetime
from functools import partial
from unittest.mock import patch

import pytest

from tests.simulation.archive.past_times import check_exact, exported, from_outside, refusals, start_export
from tests.simulation.archive.stories import DAY_S, first_moment, folder_of, moment, restored, run, start_with
from tests.simulation.scenarios.histories import TABLE, archived_items, versions
from tests.support.mutants.patches import nothing_async, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.simulated.machine import SimulatedClock, true_time
from trizone.autoadmin.archive.table_clock import TableClock
from trizone.autoadmin.archive.upkeep import GRACE_MS
from trizone.cluster.archive.catalog_copy import latest_keys, read_latest
from trizone.cluster.archive.records import BACKUPS
from trizone.cluster.catalog.jobs import ENDED_JOBS_KEPT_S, JOBS
from trizone.cluster.timekeeping.keeper import TimeKeeper

HOUR_S = 3_600
YEAR_S = 365 * DAY_S


async def set_clocks(copy, error_s, *, restart=False):
    if restart:
        await copy.cluster.auto_admin.crash()
    copy.world.clock.skew = error_s
    copy.cluster.start()
    await asyncio.sleep(3)


def check_names_period(answers, time):
    for text in answers:
        named = re.search(r"unreliable after (.*?) UTC and before (.*?) UTC", str(text))
        assert named, text
        after, before = (datetime.fromisoformat(f"{each}Z").timestamp() for each in named.groups())
        assert time - 60 < after < time < before < time + 60


async def check_refused(copy, noted):
    time, _ = noted
    check_names_period(await refusals(copy, time), time)


async def auto_admin_is_wrong(copy, _):
    """It starts years ahead, and is later an hour ahead for three seconds."""
    before = await first_moment(copy)
    clock = await start_with(copy.cluster.auto_admin, 3 * YEAR_S)
    clock.skew = HOUR_S
    await asyncio.sleep(3)
    during = await moment(copy)
    clock.skew = 0
    await check_exact(copy, before, during, await moment(copy))


async def auto_admin_starts_alone(copy, _):
    await first_moment(copy)
    await copy.stop()
    await start_with(copy.cluster.auto_admin, YEAR_S)
    assert (await read_latest(copy.world.store, copy.root.name)).time < true_time()


async def region_is_wrong(copy, objects, error_s, lasts_s=0, restart=False):
    before = await first_moment(copy)
    await copy.back_up()
    await set_clocks(copy, error_s, restart=restart)
    await asyncio.sleep(lasts_s)
    during = await moment(copy)
    await copy.back_up()
    spare = latest_keys(copy.root.name)[1]
    late_upload = objects[spare]
    await set_clocks(copy, 0, restart=restart)
    await asyncio.sleep(lasts_s)  # a partition sets its clock back only after a larger error
    after = await moment(copy)
    await copy.back_up()
    await check_exact(copy, before, after)
    await check_refused(copy, during)
    assert versions(line["Item"] for line in await exported(copy, ExportTime=after[0])) == after[1]
    for _, source, items in copy.backups.values():
        assert await archived_items(copy.world.store, source) == items
    await asyncio.sleep(1.5)
    objects[spare] = late_upload
    assert (await read_latest(copy.world.store, copy.root.name)).backups.keys() == copy.backups.keys()
    await copy.call("DeleteTable", TableName=TABLE)
    assert 0 < true_time() + 35 * DAY_S - system_backup(copy).expires < 5


def system_backup(copy):
    return next((each for each in BACKUPS.all(copy.topology.records).values() if each.expires), None)


async def region_is_wrong_unseen(copy, _):
    """Only the stamps of the changes tell of it."""
    before = await first_moment(copy)
    await copy.cluster.auto_admin.crash()
    copy.world.clock.skew = HOUR_S
    await asyncio.sleep(1)
    await copy.write()
    during = true_time(), None
    await set_clocks(copy, 0)
    await check_exact(copy, before, await moment(copy))
    await check_refused(copy, during)


async def changes_are_exported(copy, _):
    before = await first_moment(copy)
    await set_clocks(copy, HOUR_S)
    await set_clocks(copy, 0)
    time, items = await moment(copy)
    await set_clocks(copy, 1_000)  # an export's period has at least 15 minutes

    def since(first):
        return {"ExportType": "INCREMENTAL_EXPORT", "IncrementalExportSpecification": {"ExportFromTime": first}}

    (change,) = await exported(copy, **since(time))
    assert change["OldImage"]["version"]["N"] == items["last"]
    assert 0 < int(change["Metadata"]["WriteTimestampMicros"]["N"]) / 1e6 - time < 0.2
    check_names_period([await start_export(copy, **since(before[0]))], before[0] + 3)


async def older_release_stored_the_future(copy, _):
    """Releases up to 0.4.0 wrote the manifest by their own calendar, and without a timeline."""
    admin = copy.cluster.auto_admin

    async def follow_calendar(keeper, *_):
        keeper._clock.follow_calendar()

    with patch.object(TimeKeeper, "_round", follow_calendar), patch.object(TableClock, "_observe", lambda *_: None):
        clock = await start_with(admin, 0)
        before = await first_moment(copy)
        clock.skew = HOUR_S
        await asyncio.sleep(3)
        clock.skew = 0
        during = await moment(copy)
        await copy.back_up()
        manifest = await folder_of(copy).manifest()
        assert manifest.timeline is None
        assert manifest.through / 1000 > true_time() + HOUR_S - 10
        check_names_period(await from_outside(copy, during[0]), during[0])
    await start_with(admin, 0)
    await asyncio.sleep(2)
    await check_exact(copy, before, await moment(copy))
    await check_refused(copy, during)
    for backup in copy.backups.values():
        assert await restored(copy, backup) == backup[2]


async def clocks_step_back_a_little(copy, _):
    before = await first_moment(copy)
    await set_clocks(copy, 8)
    await set_clocks(copy, 0)
    repeated = await moment(copy)
    await asyncio.sleep(8)
    await check_exact(copy, before, await moment(copy))
    await check_refused(copy, repeated)


async def time_is_guessed(copy, _):
    """After a power cut two zones come back, and one of them is years behind."""
    before = await first_moment(copy)
    await copy.back_up()
    ((_, source, items),) = copy.backups.values()
    await guess(copy)
    during = await moment(copy)
    await copy.delete_backup()
    await copy.back_up()
    await agree(copy)
    await check_exact(copy, before, await moment(copy))
    await check_refused(copy, during)
    assert await archived_items(copy.world.store, source) == items


async def table_is_deleted_at_a_guessed_time(copy, _):
    await guess(copy)
    await copy.call(
        "UpdateTable", TableName=TABLE, StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}
    )
    copy.states.clear()
    await copy.note_moment()
    await copy.call("DeleteTable", TableName=TABLE)
    await agree(copy)
    assert copy.topology.remains
    backup = system_backup(copy)
    assert backup
    assert abs(backup.expires - true_time() - 35 * DAY_S) < 10
    assert await archived_items(copy.world.store, backup.source) == copy.items


async def guess(copy):
    await copy.stop()
    wrong, _, down = copy.cluster.nodes
    wrong.clock = SimulatedClock(skew=-5 * YEAR_S)
    for member in copy.cluster.members:
        if member is not down:
            member.start()
    await asyncio.sleep(8)
    assert copy.cluster.auto_admin.agreed_clock.wall() < true_time() - YEAR_S


async def agree(copy):
    copy.cluster.nodes[0].clock.skew = 0
    copy.cluster.start()
    await asyncio.sleep(5)


async def deletions_wait_for_agreement(copy, objects):
    """A snapshot, a grace period, a system backup and a job each come due while the zones differ."""
    clocks = [await start_with(node, 0) for node in copy.cluster.nodes[:2]]

    async def advance_to(time):
        for clock in (*clocks, copy.world.clock):
            clock.skew = time - true_time()
        await asyncio.sleep(1)

    async def check_waits(due, exists):
        await advance_to(due - 9)
        clocks[0].skew += HOUR_S
        clocks[1].skew -= HOUR_S
        await asyncio.sleep(9)
        await copy.call("DescribeContinuousBackups", ["TableNotFoundException"], TableName=TABLE)
        await asyncio.sleep(1.5)
        assert exists()
        clocks[0].skew -= HOUR_S
        await copy.expect(lambda: not exists(), "delete what has expired")

    await check_exact(copy, await first_moment(copy))
    await advance_to(true_time() + 6 * DAY_S)
    await moment(copy)
    folder = folder_of(copy)
    archiver = copy.cluster.auto_admin.service.archive._table_archiver(folder.table)
    oldest = archiver.manifest.snapshots[0]
    await check_waits((oldest.until + GRACE_MS) / 1000 + 35 * DAY_S, lambda: oldest in archiver.manifest.snapshots)
    retired = (await folder.retirements())[-1]
    await check_waits(retired.time / 1000 + DAY_S, lambda: f"{folder.retired}{retired}" in objects)
    await copy.call("DeleteTable", TableName=TABLE)
    await check_waits(system_backup(copy).expires, lambda: system_backup(copy))
    (job,) = JOBS.all(copy.topology.records).values()
    await check_waits(job.ended + ENDED_JOBS_KEPT_S, lambda: JOBS.all(copy.topology.records))


def told(story, **options):
    return partial(run, partial(story, **options))


STORIES = {
    "auto-admin is wrong": told(auto_admin_is_wrong),
    "auto-admin starts alone": told(auto_admin_starts_alone),
    "ahead": told(region_is_wrong, error_s=HOUR_S),
    "behind": told(region_is_wrong, error_s=-3 * YEAR_S),
    "ahead across restarts": told(region_is_wrong, error_s=YEAR_S, restart=True),
    "behind across restarts": told(region_is_wrong, error_s=-HOUR_S, restart=True),
    "ahead for longer than its error": told(region_is_wrong, error_s=35, lasts_s=40),
    "behind for longer than its error": told(region_is_wrong, error_s=-35, lasts_s=40),
    "ahead without auto-admin": told(region_is_wrong_unseen),
    "incremental export": told(changes_are_exported),
    "older release": partial(run, older_release_stored_the_future),
    "small step": told(clocks_step_back_a_little),
    "guessed": told(time_is_guessed),
    "deleted while guessed": told(table_is_deleted_at_a_guessed_time),
    "held": told(deletions_wait_for_agreement),
}


def always(_clock):
    return True


def nothing(*_):
    return ()


ARCHIVER = "trizone.autoadmin.archive"
MUTANTS = Mutants()
MUTANTS.add(
    "an unchecked time is stored",
    STORIES["auto-admin starts alone"],
    "time < true_time",
    replaced(f"{ARCHIVER}.archiver", "until_checked", nothing_async),
)
MUTANTS.add(
    "the highest time is kept",
    STORIES["ahead"],
    "in check_exact",
    replaced(f"{ARCHIVER}.table_clock.TableClock", "_observe", nothing),
)
MUTANTS.add(
    "a correction leaves no doubt",
    STORIES["ahead"],
    "in check_exact",
    replaced("trizone.cluster.archive.timeline", "_misdated", nothing),
)
MUTANTS.add(
    "a restart hides a jump",
    STORIES["ahead across restarts"],
    "in check_exact",
    replaced(f"{ARCHIVER}.table_clock", "timeline_at", lambda saved, _: saved.times),
)
MUTANTS.add(
    "a corrected jump adds age",
    STORIES["behind"],
    "in check_exact",
    replaced("trizone.cluster.archive.manifest.TableManifest", "time_before", lambda saved, age: saved.through - age),
)
MUTANTS.add(
    "stamps from the future leave no doubt",
    STORIES["ahead without auto-admin"],
    "in check_names_period",
    replaced(f"{ARCHIVER}.table_clock.TableClock", "_doubt", nothing),
)
MUTANTS.add(
    "the nodes' clocks are trusted",
    STORIES["ahead without auto-admin"],
    "in check_exact",
    replaced(f"{ARCHIVER}.changes", "timed", lambda rows, *_: rows),
)
MUTANTS.add(
    "repeated seconds leave no doubt",
    STORIES["small step"],
    "in check_names_period",
    replaced(f"{ARCHIVER}.table_clock.TableClock", "_doubt", nothing),
)
MUTANTS.add(
    "an export spans a jump",
    STORIES["incremental export"],
    "in check_names_period",
    replaced("trizone.cluster.archive.timeline.Timeline", "check_continuous", nothing),
)
MUTANTS.add(
    "an older release's jump has no start",
    STORIES["older release"],
    "in check_names_period",
    replaced("trizone.cluster.archive.manifest", "_last_time_before_jump", lambda *_: 0),
)
MUTANTS.add(
    "readers trust a manifest from the future",
    STORIES["older release"],
    "in check_names_period",
    replaced("trizone.operator_tools.backup.sources", "timeline_for", lambda saved, *_: saved.times),
)
MUTANTS.add(
    "a guess leaves no doubt",
    STORIES["guessed"],
    "in check_names_period",
    replaced(f"{ARCHIVER}.table_clock.TableClock", "_stop", nothing),
)
MUTANTS.add(
    "a guess begins a grace period",
    STORIES["guessed"],
    "is damaged or missing",
    replaced(f"{ARCHIVER}.ages", "knows_time", always),
)
MUTANTS.add(
    "a guess dates a deletion",
    STORIES["deleted while guessed"],
    "topology.remains",
    replaced("trizone.autoadmin.calls.tables", "knows_time", always),
)
MUTANTS.add(
    "windows are pruned without agreement",
    STORIES["held"],
    "in check_waits: assert exists",
    replaced(f"{ARCHIVER}.upkeep", "may_delete_by_age", always),
)
MUTANTS.add(
    "grace periods end without agreement",
    STORIES["held"],
    "in check_waits: assert exists",
    replaced(f"{ARCHIVER}.ages", "may_delete_by_age", always),
)
MUTANTS.add(
    "jobs expire without agreement",
    STORIES["held"],
    "in check_waits: assert exists",
    replaced("trizone.autoadmin.service", "may_delete_by_age", always),
)
MUTANTS.add(
    "backups expire without agreement",
    STORIES["held"],
    "in check_waits: assert exists",
    replaced(f"{ARCHIVER}.service", "may_delete_by_age", always),
)


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("name", STORIES)
def test_wrong_clocks_cost_no_data(name):
    STORIES[name]()


class TestMutants(MutantTests):
    mutants = MUTANTS
