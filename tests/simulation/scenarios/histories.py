"""Copies of one cluster share an archive: rollbacks, copies beside their original, and copies of the live archive.

Each copy has one client, so the scenario knows exactly what its table held at each backup and moment.
"""

import asyncio
from collections import Counter
from itertools import count
from random import Random
from unittest.mock import patch

import orjson

from tests.simulation.checkers.plain_data import plain_objects
from tests.simulation.checkers.replicas import all_served
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.copies import disks_of, put_disks
from tests.simulation.harness.keys import cipher_of
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import Failed, started
from tests.support.simulated.machine import SimulatedClock
from tests.support.simulated.objects import MemoryObjectStorage, MemoryObjectStore
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.cluster.archive.catalog_copy import copy_of, read_latest
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.archive.history import items_of
from trizone.cluster.archive.names import OBJECT
from trizone.cluster.archive.records import BACKUPS, OWN, ROOTS, ArchivedPeriod
from trizone.cluster.catalog.jobs import JOBS
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.objects.store import ObjectStoreError
from trizone.operator_tools.backup.sources import TablePast, backups_of
from trizone.operator_tools.backup.verify import ArchiveCheck

TABLE = "ledger"
KEYS = 12
TIMEOUT_S = 30
SETTINGS = {"log_segment_bytes": 128 << 10}
PLOTS = ("rollback", "copy before", "copy after", "copy beside", "one history")


async def _unlock(keys):
    return cipher_of(keys)


async def archived_items(store, source):
    """The versions by key that the archive holds for a source, or the error's text."""
    try:
        folder = TableFolder(store, source.root, source.table, _unlock)
        pages = [page async for page in items_of(folder, source, ALL_KEYS)]
    except ObjectStoreError as error:
        return str(error)
    return versions(orjson.loads(item.body) for page in pages for item in page)


def versions(items):
    return {item["id"]["S"]: item["version"]["N"] for item in items}


class ClusterCopy:
    """One data directory. `backups` by id and `moments` have a source in the archive, and the items."""

    def __init__(self, world, name, original=None):
        self.world, self.name = world, name
        self.cluster = SimulatedCluster(f"{world.seed}/{name}", small_stores=True, routers=1, shape=world.shape)
        self.cluster.storage = world.storage
        self.cluster.keys.configured = world.encrypted
        for member in self.cluster.members:
            member.clock = world.clock
        self.client, self.random = SimulatedClient(self.cluster, name), self.cluster.random("steps")
        self.items, self.backups, self.moments, self.recovers = {}, {}, [], False
        self.states = []
        """The items after each write, with the times of its request and its response."""
        if original is not None:
            put_disks(self.cluster, disks_of(original.cluster))
            self.items, self.backups = dict(original.items), dict(original.backups)
            self.moments, self.recovers = list(original.moments), original.recovers
        world.copies.append(self)

    @property
    def topology(self):
        return self.cluster.auto_admin.service.topology

    @property
    def root(self):
        return ROOTS.get(self.topology.records, OWN)

    async def start(self):
        self.cluster.start()
        await self.expect(lambda: self.cluster.routers[0].ready and all_served(self.cluster), "serve")

    async def stop(self):
        for member in self.cluster.members:
            await member.crash()

    async def expect(self, condition, what):
        if not await until(condition, TIMEOUT_S, step=0.05):
            status = self.cluster.auto_admin.service.archive.status()
            raise Failed(f"{self.name} does not {what}: {status and status.problems}")

    async def elected(self):
        """Routers and nodes can serve before auto-admin has a leader. Until then `topology` is empty."""
        await self.expect(lambda: self.cluster.auto_admin.service.serving, "elect a leader")

    async def call(self, operation, accepted=(), **body):
        """The response. An archive that is away may refuse a backup for a while."""
        for _ in range(10):
            reply = await self.client.call(operation, body)
            if reply is not None and reply.error in ("", *accepted):
                return reply.body
            if reply is not None and "Unavailable" not in reply.error:
                break
            await asyncio.sleep(0.3)
        raise Failed(f"{self.name}: {operation} {body} fails: {reply}")

    async def write(self):
        for _ in range(self.random.randint(1, 5)):
            key, sent = {"id": {"S": (name := f"k{self.random.randrange(KEYS)}")}}, self.world.clock.wall()
            if self.random.random() < 0.25:
                await self.call("DeleteItem", TableName=TABLE, Key=key)
                self.items.pop(name, None)
            else:
                self.items[name] = str(next(self.world.numbers))
                await self.call("PutItem", TableName=TABLE, Item={**key, "version": {"N": self.items[name]}})
            self.states.append((sent, self.world.clock.wall(), dict(self.items)))

    async def back_up(self):
        arn = (await self.call("CreateBackup", TableName=TABLE, BackupName="mine"))["BackupDetails"]["BackupArn"]
        key = arn.partition(":table/")[2]
        await self.expect(
            lambda: getattr(BACKUPS.get(self.topology.records, key), "available", False), "finish a backup"
        )
        self.backups[key] = (arn, BACKUPS.get(self.topology.records, key).source, dict(self.items))

    async def delete_backup(self):
        if self.backups:
            arn, _, _ = self.backups.pop(self.random.choice(sorted(self.backups)))
            await self.call("DeleteBackup", ["BackupNotFoundException"], BackupArn=arn)

    async def note_moment(self):
        """Turns recovery on."""
        for _ in range(100):
            shown = await self.call("UpdateContinuousBackups", **recovery_request(TABLE))
            recovery = shown["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]
            if (time := recovery.get("LatestRestorableDateTime", 0)) >= (self.states[-1][0] if self.states else 1):
                self.recovers = True
                return self.moments.append((time, dict(self.items)))
            await asyncio.sleep(0.1)
        raise Failed(f"{self.name} gets no recovery window")

    async def end_recovery(self):
        await self.call("UpdateContinuousBackups", **recovery_request(TABLE, False))
        self.moments, self.recovers = [], False

    async def add_table(self):
        """The copies give the same id to different tables."""
        name = f"scratch-{next(self.world.numbers)}"
        await self.call("CreateTable", ["ResourceInUseException"], **table_request(name))
        await self.call("CreateBackup", TableName=name, BackupName="scratch")

    async def split(self):
        await self.elected()
        partition = self.random.choice(self.topology.partitions_of(self.topology.table_named(TABLE).id))
        await order_split(self.cluster, f"split-{next(self.world.numbers)}", partition.table, partition.id, b"")
        await asyncio.sleep(0.5)

    async def fail_over(self, meanwhile=lambda: None):
        """The second crash may come while the leader claims the folder."""
        for pause in (self.random.choice((0.0, self.random.uniform(0, 0.05))), None):
            await self.cluster.auto_admin.crash()
            meanwhile()
            self.cluster.start()
            await self.elected()
            if not pause:
                break
            await asyncio.sleep(pause)
            meanwhile = list

    async def lose_catalog(self):
        await asyncio.sleep(0.3)
        await self.elected()
        tables = len(self.topology.tables)
        for admin in self.cluster.auto_admins:
            await admin.crash()
        for admin in self.cluster.auto_admins:
            admin.lose_disk()
        self.cluster.start()
        await self.expect(lambda: len(self.topology.tables) == tables, "adopt the catalog")

    async def spoil_manifest(self):
        """Shorten or delete the newest manifest, or put a stray file beside it."""

        def spoil():
            objects = self.world.store.objects
            keys = [key for key in objects if key.startswith(prefix) and OBJECT.fullmatch(key.removeprefix(prefix))]
            fate = self.random.choice(
                ("short", "stray", "gone") if self.world.plot == "one history" else ("short", "stray")
            )
            if fate == "stray":
                objects[f"{prefix}desktop.ini"] = b"[.ShellClassInfo]"
            elif fate == "short" and keys:
                objects[max(keys)] = objects[max(keys)][:-1]
            elif keys:
                del objects[max(keys)]

        await self.elected()
        prefix = TableFolder(None, self.root.name, self.topology.table_named(TABLE).id).manifests
        self.world.is_spoilt = True
        await self.note_moment()
        await asyncio.sleep(2.5)  # both manifests have the window once the table is idle
        await self.fail_over(spoil)

    async def lose_archive(self):
        self.world.store.available = False
        await asyncio.sleep(self.random.choice((0.05, 0.5)))
        self.world.store.available = True

    async def pause(self):
        await asyncio.sleep(self.random.uniform(0.1, 1.5))

    async def live(self, steps):
        weights = {
            self.back_up: 4,
            self.delete_backup: 3,
            self.note_moment: 3,
            self.pause: 3,
            self.add_table: 1,
            self.fail_over: 1,
            self.split: 0.7,
            self.lose_archive: 0.7,
            self.spoil_manifest: 0.5,
            self.end_recovery: 0.5,
            self.lose_catalog: 0.3,
        }
        for step in self.random.choices(list(weights), list(weights.values()), k=steps):
            await self.write()
            self.world.counts[step.__name__.replace("_", " ")] += 1
            await step()

    async def restored(self, operation, **source):
        """The versions by key in a restored table."""
        name = f"restored-{next(self.world.numbers)}"
        await self.call(operation, TargetTableName=name, **source)

        def jobs():
            return [job for job in JOBS.all(self.topology.records).values() if job.subject == name]

        await self.expect(lambda: jobs() and not jobs()[0].running, "finish a restore")
        if jobs()[0].state != "COMPLETED":
            return jobs()[0].note
        return versions((await self.call("Scan", TableName=name, ConsistentRead=True))["Items"])


class Histories:
    """One run of one seed."""

    def __init__(self, seed, *, encrypted=False):
        self.encrypted = encrypted
        self.seed, self.random = seed, Random(f"{seed}/histories")
        self.plot = PLOTS[seed % len(PLOTS)]
        self.shape = Shape(
            partitions=self.random.choice((1, 2)), auto_admins=self.random.choice((1, 1, 1, 3)), settings=SETTINGS
        )
        self.storage, self.clock, self.numbers = MemoryObjectStorage("bucket"), SimulatedClock(), count()
        self.store = self.storage.archive
        self.store.delay_s = 0.002
        self.copies, self.violations, self.counts = [], [], Counter()
        self.seconds = 0.0
        self.is_spoilt = self.may_lose_window = False

    async def main(self):
        try:
            await self._play()
        except Failed as failed:
            self.violations.append(str(failed))
        for copy in self.copies:
            await copy.cluster.close()
            self.violations += copy.cluster.failures
        self.seconds = asyncio.get_running_loop().time()
        self.violations = [f"{self.plot}: {text}" for text in self.violations]

    async def _play(self):
        original = ClusterCopy(self, "original")
        await started(original.cluster)
        await original.call("CreateTable", **table_request(TABLE))
        await original.write()
        await (original.note_moment() if self.random.random() < 0.8 else asyncio.sleep(0))
        await original.back_up()
        await original.live(self.random.randint(1, 3))
        self.counts[self.plot] += 1
        if self.plot == "one history":
            await original.live(3)
            await self._copy_live_archive(original)
            running = [original]
        else:
            running = await self._part(original)
        for copy in running:
            await copy.write()
            await copy.back_up()
        await self._check(running)

    async def _part(self, original):
        """Copy the data directory, and let both copies work. Returns those that run in the end."""
        is_hot = self.may_lose_window = self.random.random() < 0.5
        self.counts["copy of a running cluster" if is_hot else "copy of a stopped cluster"] += 1
        if not is_hot:
            await original.stop()
        copy, steps = ClusterCopy(self, "copy", original), self.random.randint(1, 3)
        if self.plot == "copy before":
            await original.stop()
            await copy.start()
            await copy.delete_backup()
            await copy.live(steps)
            await asyncio.sleep(2.5)
            await copy.stop()
            await original.start()
            await original.live(1)
        elif self.plot == "copy beside":
            await asyncio.gather(original.start(), copy.start())
            await asyncio.gather(original.live(steps), copy.live(steps))
            return [original, copy]
        else:
            await original.start()
            await (original.live(steps) if self.random.random() < 0.6 else original.write())
            await original.pause()
            await original.stop()
            await copy.start()
            await copy.live(steps)
            if self.plot == "rollback":
                return [copy]
            await copy.stop()
            await original.start()
        await copy.start()
        return [original, copy]

    async def _copy_live_archive(self, copy):
        """Copy the files one by one, the data first or last. All that was archived before must come back."""

        async def work():
            while not done.is_set():
                await copy.write()
                await copy.note_moment()

        await copy.back_up()
        await copy.note_moment()
        await asyncio.sleep(1.5)
        offsite, done, data_first = MemoryObjectStore(), asyncio.Event(), self.random.random() < 0.7
        working, oldest = (
            asyncio.ensure_future(work()),
            max(source.period.last for _, source, _ in copy.backups.values()),
        )
        for wants_data in (data_first, not data_first):
            offsite.objects |= {
                key: data for key, data in self.store.objects.items() if ("/data/" in key) == wants_data
            }
            await asyncio.sleep(self.random.uniform(0.05, 0.3))
        done.set()
        await working
        catalog, table = await read_latest(offsite, copy.root.name), copy.topology.table_named(TABLE)
        past = TablePast(offsite, catalog.root, table, await backups_of(offsite, catalog), None)
        source, problem = await past.choose(read_data=False)
        self.counts["fallback in a live copy"] += bool(problem)
        if source is None or source.period.last < oldest:
            raise Failed(f"the copy of the live archive restores {source}: {problem}")
        time = source.period.last / 1000
        last = max(at for at, (_, answered, _) in enumerate(copy.states) if answered < time - 0.002 or not at)
        allowed = [
            items for at, (sent, _, items) in enumerate(copy.states) if at == last or (at > last and sent <= time)
        ]
        if (found := await archived_items(offsite, source)) not in allowed:
            raise Failed(f"the copy of the live archive restores {found}, and the table was one of {allowed}")

    async def _check(self, running):
        for copy in running:
            await self._check_restores(copy)
        for copy in self.copies:
            for key, (_, source, items) in copy.backups.items():
                self._compare(
                    f"{copy.name}'s {key} in its first folder", await archived_items(self.store, source), items
                )
        if self.plot == "one history" and running[0].root.fork is not None:
            self.violations.append(f"it forks: {running[0].root.fork.reason}")
        if len(running) == 2 and running[0].root.name == running[1].root.name:
            self.violations.append("two copies write one folder")
        for copy in running:
            await copy.expect(
                lambda at=copy: "still need" not in str(at.cluster.auto_admin.service.archive.status()), "copy"
            )
        self.clock.skew += 2 * 86_400  # the grace period ends
        await asyncio.sleep(3)
        for copy in running:
            await self._check_own_folder(copy)
        if self.encrypted:
            await self._check_without_table(running[0])

    async def _check_without_table(self, copy):
        """The keys outlive their table, and no object shows an item."""
        await copy.call("DeleteTable", TableName=TABLE)
        arn, _, items = copy.backups[max(copy.backups)]
        self._compare("a deleted table's backup", await copy.restored("RestoreTableFromBackup", BackupArn=arn), items)
        self.violations += [f"{key} shows an item" for key in plain_objects(self.store.objects)][:3]

    async def _check_restores(self, copy):
        key = self.random.choice(sorted(copy.backups))
        arn, _, items = copy.backups[key]
        self._compare(f"{copy.name}'s {key}", await copy.restored("RestoreTableFromBackup", BackupArn=arn), items)
        if copy.recovers:
            await copy.note_moment()
            time, items = self.random.choice(await self._moments(copy))
            found = await copy.restored("RestoreTableToPointInTime", SourceTableName=TABLE, RestoreDateTime=time)
            self._compare(f"{copy.name} at {time}", found, items)

    async def _moments(self, copy):
        """Only a copy of a running cluster may lose its window, because the archive has changes that it lacks."""
        folder = TableFolder(self.store, copy.root.name, copy.topology.table_named(TABLE).id)
        first = (await folder.manifest()).recovery_since / 1000
        kept = [(time, items) for time, items in copy.moments if time >= first]
        if kept != copy.moments and not (self.may_lose_window and copy.name == "copy"):
            raise Failed(f"{copy.name} has lost its recovery window")
        return kept

    async def _check_own_folder(self, copy):
        """Without the folders of other histories."""
        alone, root, table = MemoryObjectStore(), copy.root.name, copy.topology.table_named(TABLE).id
        alone.objects = {key: data for key, data in self.store.objects.items() if root in key}
        for key, (_, _, items) in copy.backups.items():
            source = BACKUPS.get(copy.topology.records, key).source
            self._compare(f"{copy.name}'s {key} after the grace period", await archived_items(alone, source), items)
        for time, items in await self._moments(copy) if copy.recovers else ():
            found = await archived_items(alone, ArchivedPeriod.at(root, table, round(time * 1000)))
            self._compare(f"{copy.name} at {time} after the grace period", found, items)
        report = await ArchiveCheck(alone, read_data=True).verify(copy_of(copy.topology, 0))
        if any(each.restorable != "yes" for each in report.findings) or (report.damage and not self.is_spoilt):
            self.violations.append(f"verify rejects {copy.name}: {report}")

    def _compare(self, what, found, expected):
        self.counts["restores compared"] += 1
        if found != expected:
            self.violations.append(f"{what} restores {found}, and the table was {expected}")


def run_histories(seed, *, encrypted=False):
    """Needs the small sizes of the backups scenario."""
    run = Histories(seed, encrypted=encrypted)
    with patch("os.getpid", return_value=1), noticed_errors() as errors:
        run_virtual(run.main())
    run.violations += errors
    return run
