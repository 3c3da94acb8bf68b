"""The archive over days and through outages, in virtual time."""

import asyncio
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from tests.simulation.archive.stories import advance, watch
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import started
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import CheapMutantTests
from tests.support.simulated.machine import SeededRandom, SimulatedClock
from tests.support.simulated.objects import MemoryObjectStore
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.autoadmin.archive.claim import FolderClaim
from trizone.autoadmin.archive.writer import TableWriter
from trizone.autoadmin.catalog.changes import Catalog, Counters, first_change
from trizone.autoadmin.consensus.member import NotLeader
from trizone.cluster.archive.manifest import TableManifest
from trizone.cluster.archive.records import OWN, ROOTS, ArchiveRoot
from trizone.cluster.catalog.jobs import JOBS
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.cluster.objects.store import StoreFullError
from trizone.storagenode.storage import layout

pytestmark = pytest.mark.extended

TABLE = "orders"
DAY_S = 86_400


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.feeds.reader_loop.TICK_INTERVAL_S", 1.0)
    monkeypatch.setattr("trizone.storagenode.feeds.archive_feed.STALLED_S", 2.0)
    monkeypatch.setattr("trizone.autoadmin.archive.sweep.SWEEP_S", 1.0)
    monkeypatch.setattr("trizone.autoadmin.archive.context.SHORT_GRACE_S", 1.0)
    monkeypatch.setattr("trizone.autoadmin.archive.table_archiver.SETTLE_S", 1.0)
    monkeypatch.setattr("tests.simulation.harness.client.TIMEOUT_RANGE_S", (20, 20))


class World:
    """A cluster with one table, whose machines share one clock."""

    def __init__(self, auto_admins):
        settings = {**Shape().settings, "archive_backlog_bytes": 20_000, "log_keep_seconds": 1.0}
        self.cluster = SimulatedCluster(
            1, small_stores=True, routers=1, shape=Shape(auto_admins=auto_admins, settings=settings)
        )
        self.client = SimulatedClient(self.cluster, "client")
        self.store = self.cluster.storage.archive
        self.clock = SimulatedClock()
        for member in self.cluster.members:
            member.clock = self.clock

    @property
    def admin(self):
        return self.cluster.auto_admin.service

    def objects(self):
        return {key for key in self.store.objects if "/data/" in key}

    def change_rows(self):
        stores = [hosted.store for node in self.cluster.nodes for hosted in node.hosted_all()]
        return sum(len(list(store.rows(layout.CHANGE, layout.prefix_end(layout.CHANGE)))) for store in stores)

    async def call(self, operation, **body):
        reply = await self.client.call(operation, body)
        return reply.error or next(iter(reply.body.values()), None)

    async def put(self, keys, size=1):
        for key in keys:
            async with asyncio.timeout(0.5):
                assert not await self.call("PutItem", TableName=TABLE, Item={"id": {"S": key}, "x": {"S": "x" * size}})

    async def recover(self, enabled=True, **more):
        shown = await self.call("UpdateContinuousBackups", **recovery_request(TABLE, enabled, **more))
        return shown["PointInTimeRecoveryDescription"]

    async def back_up(self):
        return (await self.call("CreateBackup", TableName=TABLE, BackupName="mine"))["BackupArn"]

    async def moment(self):
        return (await self.recover())["LatestRestorableDateTime"]

    async def restored(self, source):
        """The keys at a time or in a backup, or the error's type."""
        if isinstance(source, str):
            shown = await self.call("RestoreTableFromBackup", BackupArn=source, TargetTableName="copy")
        else:
            members = {"SourceTableName": TABLE, "RestoreDateTime": source, "TargetTableName": "copy"}
            shown = await self.call("RestoreTableToPointInTime", **members)
        if isinstance(shown, str):
            return shown
        assert await until(
            lambda: not any(job.running for job in JOBS.all(self.admin.topology.records).values()), step=0.1
        )
        reply = await self.client.call("Scan", {"TableName": "copy", "ConsistentRead": True})
        await self.call("DeleteTable", TableName="copy")
        return reply.error or "".join(sorted(item["id"]["S"] for item in reply.body["Items"]))

    async def restart_admin(self, store, location=""):
        admin = self.cluster.auto_admin
        await admin.crash()
        admin._settings = replace(admin._settings, archive=location)
        self.cluster.storage.archive = store
        admin.start()
        await asyncio.sleep(4)

    async def split(self):
        partition = self.admin.topology.partitions_of(self.admin.topology.table_named(TABLE).id)[0]
        await order_split(self.cluster, f"split-{partition.id}", partition.table, partition.id, b"")
        assert await until(lambda: self.admin.topology.partition(partition.id).children, step=0.1)
        return partition


def run(story, auto_admins=1):
    async def whole():
        world = World(auto_admins)
        try:
            await started(world.cluster)
            await world.call("CreateTable", **table_request(TABLE))
            await story(world)
        finally:
            await world.cluster.close()
        assert world.cluster.failures == []

    with noticed_errors() as errors:
        run_virtual(whole())
    assert errors == []


@pytest.mark.rotating
def test_an_outage_with_two_splits_delays_no_write_and_loses_nothing():
    async def story(world):
        await world.recover()
        world.store.available = False
        for keys in ("abcd", "efgh"):
            await world.put(keys)
            parent = await world.split()
        during = world.clock.wall()
        await world.put("ijkl")
        assert await world.call("DeleteTable", TableName=TABLE) == "ResourceInUseException"
        assert "Unavailable" in await world.call("CreateBackup", TableName=TABLE, BackupName="never")
        status = world.admin.archive.status()
        assert (status.lag_seconds > 5, "does not answer" in status.problems[-1]) == (True, True)
        world.store.available = True
        assert await world.restored(during) == "abcdefgh"
        assert await world.call("ListBackups") == []
        assert await until(
            lambda: not world.change_rows() and not world.admin.topology.sealed_partitions_of(parent.table), step=0.1
        )

    run(story)


@pytest.mark.rotating
def test_a_sealed_partition_stays_until_the_archive_has_recorded_its_children(monkeypatch):
    """The archive reads up to the seal before the catalog has it, and is away when the children appear."""

    async def story(world):
        await world.recover()
        await world.put("ab")
        before, parent = world.clock.wall(), world.admin.topology.partitions_of(1)[0]

        def sealed_at():
            leader = world.admin._control.view.leader_report(parent)
            return leader and leader.split.sealed_at

        with monkeypatch.context() as patched:
            patched.setattr("trizone.autoadmin.splits.service.with_seals", lambda *_: None)
            await order_split(world.cluster, "split", parent.table, parent.id, b"")
            assert await until(sealed_at, step=0.1)
            await world.recover()  # saves the cursors
            assert world.admin.archive._table_archiver(1)._writer.spare.cursors[parent.id].position >= sealed_at()
            world.store.available = False
        await asyncio.sleep(60)
        world.store.available = True
        assert await world.restored(before) == "ab"
        assert await until(lambda: not world.admin.topology.sealed_partitions_of(parent.table), step=0.1)

    run(story)


@pytest.mark.rotating
def test_a_long_outage_costs_neither_the_disk_nor_an_earlier_time_nor_a_backup():
    async def story(world):
        await world.put("a")
        before, backup = await world.moment(), await world.back_up()
        world.store.available = False
        await world.put("bcdefgh")
        await world.split()
        small = world.change_rows()
        await world.put("bcdefgh", size=21_000)
        assert await until(lambda: world.change_rows() > small, step=0.1)
        assert await until(lambda: world.change_rows() <= small, step=0.1)
        world.store.available = True
        assert await world.restored(await world.moment()) == "abcdefgh"
        assert await world.restored(before) == "a"
        assert await world.restored(backup) == "a"

    run(story)


@pytest.mark.rotating
def test_objects_that_no_window_or_backup_needs_are_deleted():
    async def story(world):
        await world.put("a")
        await world.recover(RecoveryPeriodInDays=2)
        backup, times, counts = await world.back_up(), [], []
        for key in "bcdefghij":
            await advance(world.clock, DAY_S)
            await world.put(key)
            times.append(await world.moment())
            await asyncio.sleep(3)
            counts.append(len(world.objects()))
        assert counts[0] < counts[-1]
        assert counts[-4:-2] == counts[-2:]  # they repeat with each recovery period, which has one snapshot
        assert await world.restored(times[-2]) == "abcdefghi"
        assert (await world.recover(RecoveryPeriodInDays=35))["EarliestRestorableDateTime"] > times[-4]
        await world.call("DeleteTable", TableName=TABLE)
        assert await world.restored(backup) == "a"
        await world.call("DeleteBackup", BackupArn=backup)
        await advance(world.clock, 34 * DAY_S)
        (last,) = await world.call("ListBackups", BackupType="ALL")
        assert await world.restored(last["BackupArn"]) == "abcdefghij"
        world.clock.skew += DAY_S
        await asyncio.sleep(5)
        assert (await world.call("ListBackups", BackupType="ALL"), bool(world.objects())) == ([], True)
        world.clock.skew += DAY_S
        assert await until(lambda: all(key.count("/") < 4 for key in world.store.objects), step=0.1)

    run(story)


def test_an_idle_table_writes_nothing_and_a_finished_backup_keeps_no_changes():
    async def story(world):
        before = await world.moment()
        await asyncio.sleep(2)
        objects = dict(world.store.objects)
        await asyncio.sleep(4)
        assert world.store.objects == objects
        await world.recover(enabled=False)
        assert (await world.recover())["EarliestRestorableDateTime"] > before
        await world.recover(enabled=False)
        await world.back_up()
        assert await until(lambda: not world.admin.topology.table_named(TABLE).archived, step=0.1)
        await world.put("abcdef")
        assert await until(lambda: not world.change_rows(), step=0.1)

    run(story)


def test_the_scrub_finds_damage_and_a_new_snapshot_makes_the_present_restorable():
    async def story(world):
        await world.put("abc")
        before = await world.moment()
        await asyncio.sleep(1)
        key = min(world.objects())
        world.store.objects[key] = b"?" + world.store.objects[key][1:]
        assert await world.restored(before) == "ResourceNotFoundException"
        (job,) = JOBS.all(world.admin.topology.records).values()
        assert job.note.startswith("ArchiveDamaged")
        world.clock.skew += 8 * DAY_S
        assert await until(lambda: world.admin.archive.status().damaged == 1, step=0.1)
        assert await world.restored(await world.moment()) == "abc"

    run(story)


def test_a_new_leader_does_not_take_an_empty_mount_point_for_the_archive():
    async def story(world):
        await world.put("a")
        before = await world.moment()
        mounted, world.store.objects = world.store.objects, {}
        await world.cluster.auto_admin.crash()
        await world.put("b")
        assert await until(
            lambda: world.cluster.auto_admin.up and "marker" in str(world.admin.archive.status()), step=0.1
        )
        world.store.objects = mounted
        assert [await world.restored(before), await world.restored(await world.moment())] == ["a", "ab"]

    run(story, auto_admins=3)


@pytest.mark.parametrize("upload", ["a new leader's claim", "a renewal"])
def test_a_claim_that_lands_on_an_empty_mount_point_does_not_make_it_the_archive(upload):
    async def story(world):
        async def unmount(key):
            if "/claims/" in key and not unmounted:
                unmounted.append(key)
                world.store.objects = {}

        await world.put("a")
        before, mounted, unmounted = await world.moment(), world.store.objects, []
        watch(world.store, "put", unmount)
        if upload == "a renewal":
            await world.call("CreateTable", **table_request("other"))
        else:
            await world.restart_admin(world.store)
        await world.put("b")
        assert await until(lambda: unmounted and "marker" in str(world.admin.archive.status()), step=0.1)
        assert [key for key in world.store.objects if "/claims/" in key or key.endswith("marker")] == []
        world.store.objects = mounted
        assert [await world.restored(before), await world.restored(await world.moment())] == ["a", "ab"]

    run(story)


def test_a_router_with_another_folder_shows_in_the_status():
    async def story(world):
        router = world.cluster.routers[0]
        for store, problems in ((MemoryObjectStore(), 1), (world.store, 0)):
            await router.router.catalog.archive.probe(store, "router r", router.seeded())
            assert (len(world.admin.archive.status().problems), store.objects) == (problems, {})

    run(story)


def test_a_table_and_its_backup_are_in_use_during_a_restore():
    async def story(world):
        backup = {"BackupArn": await world.back_up()}
        target = {"TableName": "copy"}
        await world.call("RestoreTableFromBackup", **backup, TargetTableName="copy")
        assert (await world.call("DescribeTable", **target))["RestoreSummary"]["SourceBackupArn"] == backup["BackupArn"]
        for operation, body, error in (
            ("DeleteBackup", backup, "BackupInUse"),
            ("RestoreTableFromBackup", {**backup, "TargetTableName": "other"}, "BackupInUse"),
            ("RestoreTableFromBackup", {**backup, "TargetTableName": "copy"}, "TableInUse"),
            ("CreateTable", table_request("copy"), "ResourceInUse"),
            ("DeleteTable", target, "ResourceInUse"),
            ("DescribeTimeToLive", target, "ResourceNotFound"),
            ("Scan", target, "ResourceNotFound"),
            ("CreateBackup", {**target, "BackupName": "early"}, "TableNotFound"),
        ):
            assert await world.call(operation, **body) == f"{error}Exception", operation

    run(story)


def test_a_disk_that_is_short_of_space_gives_up_a_backlog_below_the_limit(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.feeds.archive_feed.TINY_BYTES", 1)

    async def story(world):
        await world.recover()
        world.store.available = False
        await world.put("abc")
        await asyncio.sleep(5)
        assert world.change_rows() == 9
        world.cluster.nodes[0].node.space.treat_as_full = True
        assert await until(lambda: not world.change_rows(), step=0.1)

    run(story)


def test_the_jump_in_epochs_of_an_unsafe_recovery_starts_a_new_window(monkeypatch):
    async def story(world):
        await world.put("a")
        before = await world.moment()
        monkeypatch.setattr("trizone.storagenode.feeds.archive_feed.AHEAD", 1)
        await next(node for node in world.cluster.nodes if node.leads).crash()
        await asyncio.sleep(5)
        assert (await world.recover())["EarliestRestorableDateTime"] > before

    run(story)


def test_an_upload_that_arrives_damaged_is_repeated_and_a_restore_waits_for_its_backup(monkeypatch):
    monkeypatch.setattr("trizone.cluster.archive.manifest.RUN_BYTES", 1)
    monkeypatch.setattr("trizone.storagenode.state.changes.archive_reads.SLICE_ITEMS", 1)

    async def story(world):
        async def put(key, data):
            await MemoryObjectStore.put(world.store, key, damage.pop() + data if "/data/" in key and damage else data)

        damage, world.store.put = [b"?", b""], put
        await world.put("abcdef")
        backup = await world.back_up()
        assert (await world.call("ListBackups"))[0]["BackupStatus"] == "CREATING"
        assert await world.restored(backup) == "abcdef"
        assert not damage

    run(story)


class _Member:
    """As much of `Control` as a claim uses."""

    def __init__(self, shared):
        self.shared, self.leads = shared, True

    async def confirm(self):
        if not self.leads:
            raise NotLeader

    @property
    def topology(self):
        return self.shared.catalog.topology

    async def change(self, make):
        self.shared.catalog = self.shared.catalog.after(make(self.shared.catalog))
        return self.topology

    async def writer(self, store):
        root = ROOTS.get(self.topology.records, OWN) or ArchiveRoot("root")
        claim = FolderClaim(store, self, SimulatedClock(), root)
        await claim.take("", SeededRandom(1))
        writer = TableWriter(claim, 7, lambda: 0)
        await writer.open()
        return writer


async def test_the_late_manifest_of_a_deposed_leader_does_not_count():
    async def late_put(key, data):
        del store.put
        deposed.leads = False
        late.append(await _Member(shared).writer(store))
        await store.put(key, data)

    store, late = MemoryObjectStore(), []
    shared = SimpleNamespace(catalog=Catalog(Topology("c"), Counters()).after(first_change("c", SUPPORTED_LEVEL)))
    old = await (deposed := _Member(shared)).writer(store)
    await old.save(TableManifest(clock=1))
    store.put = late_put
    with pytest.raises(NotLeader):
        await old.save(TableManifest(clock=2))
    assert old.saved == await late[0].folder.manifest() == TableManifest(clock=1)


MUTANTS = Mutants()
MUTANTS.add(
    "changes are confirmed before their upload",
    test_an_outage_with_two_splits_delays_no_write_and_loses_nothing,
    "InvalidRe",
    replaced(
        "trizone.autoadmin.archive.changes.ChangeCopy",
        "_durable",
        lambda self, partition: self._cursors[partition].position,
    ),
)


class TestMutants(CheapMutantTests):
    mutants = MUTANTS


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("merge_reorders", [False, True])
def test_merged_runs_keep_the_order_of_an_items_changes(monkeypatch, merge_reorders):
    monkeypatch.setattr("trizone.cluster.archive.manifest.MERGED_RUNS", 2)
    put = TableWriter.put_changes
    if merge_reorders:
        monkeypatch.setattr(TableWriter, "put_changes", lambda self, rows, level=0: put(self, rows[::-1], level))

    async def story(world):
        times = [await world.moment()]
        for old, new in zip("abcdefgh", "bcdefghi", strict=True):
            await world.put(new)
            await world.call("DeleteItem", TableName=TABLE, Key={"id": {"S": old}})
            times.append(await world.moment())
        assert await until(lambda: len(world.objects()) <= 3, step=0.1)
        found = [await world.restored(times[at]) for at in (3, 8)]
        assert (found != ["d", "i"]) == merge_reorders, found

    run(story)


@pytest.mark.rotating
@pytest.mark.parametrize(("location", "problem"), [("", "no archive"), ("file:///other", "marker")])
def test_a_start_with_a_wrong_archive_setting_keeps_the_window(location, problem):
    async def story(world):
        await world.put("a")
        before = await world.moment()
        await world.restart_admin(MemoryObjectStore() if location else None, location)
        await world.put("b")
        await asyncio.sleep(4)
        status = str(world.admin.archive.status())
        await world.restart_admin(world.store)
        assert [await world.restored(before), await world.restored(await world.moment())] == ["a", "ab"]
        assert problem in status

    run(story)


def test_recovery_that_was_enabled_without_an_archive_begins_when_there_is_one():
    async def story(world):
        await world.restart_admin(None)
        assert await world.call("UpdateContinuousBackups", **recovery_request(TABLE)) == "ValidationException"
        world.cluster.storage.archive = world.store  # for the router; auto-admin has started without it
        assert await world.recover() == {"PointInTimeRecoveryStatus": "DISABLED"}
        await world.put("a")
        before = world.clock.wall()
        await asyncio.sleep(1)
        await world.restart_admin(world.store)
        assert await world.restored(world.clock.wall()) == "a"
        assert await world.restored(before) == "InvalidRestoreTimeException"

    run(story)


def test_the_objects_of_a_backup_stay_while_its_manifest_is_missing():
    async def story(world):
        await world.put("a")
        await world.back_up()
        await asyncio.sleep(3)
        objects = world.objects()
        world.store.objects = {key: data for key, data in world.store.objects.items() if "/backups/" not in key}
        await world.restart_admin(world.store)
        assert "lacks some of its backups" in str(world.admin.archive.status())
        world.clock.skew += 2 * DAY_S
        await asyncio.sleep(5)
        assert world.objects() == objects != set()

    run(story)


def test_deleting_a_backup_frees_space_in_a_full_archive():
    async def story(world):
        async def put(key, data):
            if "/data/" in key and old & world.objects():
                raise StoreFullError("full")
            await MemoryObjectStore.put(world.store, key, data)

        await world.put("a")
        backup = await world.back_up()
        await asyncio.sleep(3)
        old = world.objects()
        await world.put("b")
        await world.recover()
        world.store.put = put
        await world.put("c")
        assert await until(lambda: "full" in str(world.admin.archive.status()), step=0.1)
        await world.call("DeleteBackup", BackupArn=backup)
        assert await until(lambda: not world.admin.archive.status().problems, step=0.1)
        assert await world.restored(await world.moment()) == "abc"

    run(story)
