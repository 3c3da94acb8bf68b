"""Backups of a table with many runs, during each of which processes die, partitions split and other tables go.

One client writes, and pauses until each backup has its moment. So the scenario knows exactly what each must restore.
"""

import asyncio
from dataclasses import dataclass
from unittest.mock import patch

from tests.simulation.checkers.restores import table_request
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.backups import exact_counts, remembered_counts, small_sizes
from tests.simulation.scenarios.histories import SETTINGS, TABLE, ClusterCopy, Histories, archived_items
from tests.simulation.scenarios.scenario import Outcome, Tally, started
from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.archive.records import BACKUPS

BACKUPS_TAKEN = 3
ITEMS = 150


@dataclass(frozen=True)
class BusyPlan:
    """The seed decides all else. Its length and its stores are fixed."""

    seconds: float = 0.0
    encrypted: bool = False
    small_stores: bool = True


def draw_busy_backups(seed):
    return BusyPlan(encrypted=seed % 3 == 0)


def run_busy_backups(seed, plan):
    run = _BusyBackups(seed, encrypted=plan.encrypted)
    with (
        small_sizes(),
        remembered_counts(seed),
        exact_counts() as miscounts,
        patch("os.getpid", return_value=1),
        noticed_errors() as errors,
    ):
        run_virtual(run.main())
    (copy,) = run.copies
    tally = Tally(len(copy.states), len(copy.states), copy.cluster.network.messages, run.seconds, events=+run.counts)
    return Outcome(seed, str(run.shape), run.violations + errors + miscounts, tally, copy.cluster.trace, "busy-backups")


class _BusyBackups(Histories):
    async def _play(self):
        self.plot, random = "busy", self.random
        self.shape = Shape(partitions=random.choice((1, 2, 4)), auto_admins=random.choice((1, 3)), settings=SETTINGS)
        copy = ClusterCopy(self, "only")
        await started(copy.cluster)
        await copy.call("CreateTable", **table_request(TABLE))
        await self._put(copy, range(ITEMS))
        self.store.delay_s = random.choice((0.01, 0.04))
        for _ in range(BACKUPS_TAKEN):
            if random.random() < 0.6:
                await copy.note_moment()
            await self._back_up(copy)
        if random.random() < 0.5:
            await copy.call("DeleteTable", ["ResourceNotFoundException"], TableName=TABLE)  # it may be sent twice
        await asyncio.sleep(3)  # for the sweep
        for key, (_, source, items) in copy.backups.items():
            self._compare(f"{key} in the archive", await archived_items(self.store, source), items)
        arn, _, items = copy.backups[random.choice(sorted(copy.backups))]
        self._compare(arn, await copy.restored("RestoreTableFromBackup", BackupArn=arn), items)

    async def _put(self, copy, numbers):
        changed = {f"wide-{number}": str(next(self.numbers)) for number in numbers}
        items = [
            {"id": {"S": name}, "version": {"N": version}, "text": {"S": self.random.randbytes(200).hex()}}
            for name, version in changed.items()
        ]
        for first in range(0, len(items), 25):
            left = {TABLE: [{"PutRequest": {"Item": each}} for each in items[first : first + 25]]}
            while left:
                left = (await copy.call("BatchWriteItem", RequestItems=left)).get("UnprocessedItems")
        copy.items |= changed

    async def _back_up(self, copy):
        def record():
            service = copy.cluster.auto_admin.service
            return BACKUPS.get(service.topology.records, key) if service.serving else None

        arn = (await copy.call("CreateBackup", TableName=TABLE, BackupName="busy"))["BackupDetails"]["BackupArn"]
        key, items = arn.partition(":table/")[2], dict(copy.items)
        await copy.expect(lambda: record() and record().source, "give the backup its moment")
        for _ in range(self.random.randint(1, 4)):
            await asyncio.sleep(self.random.uniform(0, 0.6))
            await copy.write()
            await self._put(copy, self.random.sample(range(ITEMS + 20), 5))
            fault = self.random.choice((ClusterCopy.fail_over, ClusterCopy.split, kill_node, delete_other_table))
            is_running = not (record() and record().available)
            self.counts[fault.__name__.replace("_", " ") + (" during a backup" if is_running else "")] += 1
            await fault(copy)
        await copy.expect(lambda: record() and record().available, "finish a backup")
        copy.backups[key] = arn, record().source, items


async def kill_node(copy):
    await copy.random.choice(copy.cluster.nodes).crash(power_lost=copy.random.random() < 0.5)
    await asyncio.sleep(copy.random.uniform(0, 1.5))
    await copy.start()


async def delete_other_table(copy):
    """Its own backup may be unfinished."""
    name = f"other-{next(copy.world.numbers)}"
    await copy.call("CreateTable", ["ResourceInUseException"], **table_request(name))
    await copy.call("CreateBackup", TableName=name, BackupName="other")
    await copy.call("DeleteTable", ["ResourceNotFoundException", "ResourceInUseException"], TableName=name)
