"""Backups and restores during a storm, with splits and outages of the archive.

On odd seeds all clocks are exact, and random moments are restored. On even ones the clocks differ and jump, and backups
are restored: each must equal the table at a time during its CreateBackup.

The scenario `backups` runs `histories.py` for every seed, and this storm, which costs far more, for every seventh.
"""

import asyncio
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from unittest.mock import patch

from tests.simulation.checkers.plain_data import plain_objects
from tests.simulation.checkers.restores import BOUND_S, WriteHistory, recovery_request, table_request
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.shape import Shape, draw_shape
from tests.simulation.scenarios.histories import run_histories
from tests.simulation.scenarios.scenario import Failed, Outcome, Scenario, StormPlan, Tally, make_table, run_scenario
from tests.support.simulated.machine import START_OF_TIME, SimulatedClock, true_time
from trizone.autoadmin.archive import read_back
from trizone.autoadmin.archive.backups import BackupKeeper
from trizone.cluster.catalog.jobs import JOBS

TABLE = "ledger"
KEYS = 40
MOMENTS = 8
TIMEOUT_S = 120
SMALL = {
    "cluster.archive.manifest.RUN_BYTES": 3_000,
    "cluster.archive.manifest.MERGED_RUNS": 3,
    "cluster.archive.manifest.SNAPSHOT_AFTER_BYTES": 15_000,
    "cluster.archive.manifest.SNAPSHOT_AFTER_PERIODS": 1 / 7,
    "cluster.archive.encoding.BLOCK_BYTES": 600,
    "cluster.archive.history.RANGE_BYTES": 8_000,
    "cluster.archive.history.PAGE_ROWS": 7,
    "autoadmin.archive.writer.LISTED_RUNS": 3,
    "autoadmin.archive.sweep.SWEEP_S": 1.0,
    "autoadmin.archive.table_archiver.SETTLE_S": 1.0,
    "storagenode.state.changes.archive_reads.SLICE_ITEMS": 4,
    "storagenode.state.changes.slices.SLICE_ITEMS": 16,
}
"""Sizes with which a few seconds of writes lead to lists of runs, new snapshots and sweeps."""


@contextmanager
def small_sizes():
    with ExitStack() as stack:
        for name, value in SMALL.items():
            stack.enter_context(patch(f"trizone.{name}", value))
        yield


@dataclass(frozen=True)
class BackupsPlan(StormPlan):
    seconds: float = 15.0
    clients: int = 4
    think: tuple[float, float] = (0.002, 0.06)
    shape: Shape | None = None


def _is_encrypted(seed):
    """Half of the seeds, of each kind. The odd ones would be those with exact clocks."""
    return seed // 3 % 2 == 1


def run_backups(seed, plan=BackupsPlan()):
    outcome = run_copies(seed)
    if seed % 7 == 0:
        storm = run_backup_storm(seed, plan)
        storm.tally.add(outcome.tally)
        storm.violations += outcome.violations
        return storm
    return outcome


def run_copies(seed):
    with small_sizes(), remembered_counts(seed), exact_counts() as miscounts:
        run = run_histories(seed, encrypted=_is_encrypted(seed))
    writes, messages = (
        sum(len(copy.states) for copy in run.copies),
        sum(copy.cluster.network.messages for copy in run.copies),
    )
    tally = Tally(writes, writes, messages, run.seconds, events=+run.counts)
    return Outcome(seed, run.plot, run.violations + miscounts, tally, run.copies[-1].cluster.trace, "backups")


def run_backup_storm(seed, plan=BackupsPlan()):
    with small_sizes(), remembered_counts(seed), exact_counts() as miscounts:
        outcome = run_scenario(lambda: _Backups(seed, plan)).outcome()
    outcome.violations += miscounts
    return outcome


def remembered_counts(seed):
    """Have four of five seeds build each backup's count on the last one, as large tables do."""
    return patch.object(read_back, "ALWAYS_READ_BYTES", 0 if seed % 5 else read_back.ALWAYS_READ_BYTES)


@contextmanager
def exact_counts():
    """A new snapshot would hide it if the archive and the nodes counted differently."""
    reasons, distrust = [], BackupKeeper._reject_snapshot

    async def noted(keeper, reading, backups, reason):
        reasons.append(f"a backup is distrusted: {reason}")
        await distrust(keeper, reading, backups, reason)

    with patch.object(BackupKeeper, "_reject_snapshot", noted):
        yield reasons


class _Backups(Scenario):
    def __init__(self, seed, plan):
        self._exact, self._recovers = seed % 2 == 1, seed % 4 != 0
        plan = replace(plan, encrypted=_is_encrypted(seed))
        if self._exact:
            plan = replace(plan, weights={**plan.weights, "calendar jump": 0})
        shape = plan.shape or replace(draw_shape(Random(f"{seed}/shape")), split_pause=(1.0, 5.0))
        super().__init__(seed, plan, shape)
        for member in self.cluster.members if self._exact else ():
            member.clock = SimulatedClock()
        self._history, self._random = WriteHistory(), self.cluster.random("backups")
        self._operator = SimulatedClient(self.cluster, "operator")
        self._backups, self._restored = [], {}
        self._began = self._ended = 0.0

    def outcome(self):
        writes = [write for each in self._history.writes.values() for write in each[1:]]
        answered, cluster = sum(write.acknowledged < self._ended for write in writes), self.cluster
        cluster.totals["splits"] = len(cluster.agreed.seals)
        seconds = max(0, self._ended - START_OF_TIME)
        tally = Tally(len(writes), answered, cluster.network.messages, seconds, self.storm.counts, +cluster.totals)
        return Outcome(cluster.seed, str(cluster.shape), self.violations, tally, cluster.trace, "backups")

    async def _call(self, operation, body, until=bool):
        """Repeat a request until it succeeds with a response that fulfils `until`."""
        deadline = true_time() + TIMEOUT_S
        while (reply := await self._operator.call(operation, body)) is None or reply.error or not until(reply.body):
            for job in JOBS.all(self.cluster.auto_admin.service.topology.records).values():
                if job.state == "FAILED" and job.kind == "restore" and job.subject == body.get("TableName"):
                    raise Failed(f"the restore of {job.subject} failed: {job.note}")
            if true_time() > deadline or (reply is not None and reply.error == "InvalidRestoreTimeException"):
                raise Failed(f"{operation} {body} does not succeed: {reply}")
            await asyncio.sleep(0.5)
        return reply.body

    async def prepare(self):
        await make_table(self._operator, table_request(TABLE))
        await self._call("Scan", {"TableName": TABLE})
        for _ in range(KEYS):
            await self._write(self._operator)
        if self._recovers:
            await self._call("UpdateContinuousBackups", recovery_request(TABLE), lambda body: "Latest" in str(body))
        self._began = true_time()
        self.cluster.storage.archive.delay_s = 0.005

    def work(self):
        return [*(partial(self._write, client) for client in self.clients), self._operate, self._break_archive]

    async def _write(self, client):
        key, deletes = f"k{int(KEYS * self._random.random() ** 2)}", self._random.random() < 0.2
        write, operation, body = self._history.begin(TABLE, key, true_time(), deletes=deletes)
        if (reply := await client.call(operation, body)) is not None and not reply.error:
            write.acknowledged = true_time()

    async def _break_archive(self):
        await asyncio.sleep(self._random.uniform(0.5, 4))
        self.storm.counts["archive away"] += 1
        self.cluster.storage.archive.available = False
        await asyncio.sleep(self._random.choice((0.05, 0.3, 1.5)))
        self.cluster.storage.archive.available = True

    async def _operate(self):
        """Take a backup, and sometimes start a restore or delete a backup in the storm."""
        sent = true_time()
        reply = await self._operator.call("CreateBackup", {"TableName": TABLE, "BackupName": "storm"})
        if reply is not None and not reply.error:
            self._backups.append(({"BackupArn": reply.body["BackupDetails"]["BackupArn"]}, sent, true_time()))
        if self._backups and self._random.random() < 0.4:
            source, *times = self._backups.pop(self._random.randrange(len(self._backups)))
            self._restored[name := f"early-{len(self._restored)}"] = None
            reply = await self._operator.call("RestoreTableFromBackup", {**source, "TargetTableName": name})
            self._restored[name] = times if reply is not None and not reply.error else None
            await self._operator.call("DeleteBackup", source)
        await asyncio.sleep(self._random.uniform(0, 1.5))

    async def look(self):
        self.cluster.storage.archive.delay_s = 0.0001
        self._ended = true_time()
        last = await self._call("CreateBackup", {"TableName": TABLE, "BackupName": "calm"})
        restores = [*self._backups[-MOMENTS:], ({"BackupArn": last["BackupDetails"]["BackupArn"]}, *[self._ended] * 2)]
        for _ in range(MOMENTS if self._exact else 0):
            time = self._began + self._random.uniform(0, self._plan.seconds)
            restores.append(({"SourceTableName": TABLE, "RestoreDateTime": time}, time - BOUND_S, time))
        for number, (source, *times) in enumerate(restores):
            operation = "RestoreTableFromBackup" if "BackupArn" in source else "RestoreTableToPointInTime"
            await self._call(operation, {**source, "TargetTableName": f"late-{number}"})
            self._restored[f"late-{number}"] = times
        for name, times in self._restored.items():
            if times is not None:
                items = (await self._call("Scan", {"TableName": name, "ConsistentRead": True}))["Items"]
                self.violations += self._history.differences(items, *times)[:2]
                self.cluster.totals["restores compared"] += 1

    def check(self):
        status = self.cluster.auto_admin.service.archive.status()
        if status is not None and status.damaged:
            self.violations += status.problems
        for key in plain_objects(self.cluster.storage.archive.objects)[:3] if self._plan.encrypted else ():
            self.violations.append(f"{key} shows an item")
