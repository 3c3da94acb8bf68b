"""Fills a table so that its snapshot takes many runs, and watches that snapshot."""

import asyncio
from collections import Counter
from contextlib import contextmanager
from unittest.mock import patch

from tests.simulation.checkers.restores import table_request
from tests.simulation.scenarios.histories import TABLE, archived_items
from tests.support.waiting import until
from trizone.autoadmin.archive import snapshot_part
from trizone.autoadmin.archive.writer import TableWriter
from trizone.cluster.archive.records import BACKUPS

ITEMS, RUN_ITEMS_MAX = 400, 12
"""Those of the table, and the most in one of the stories' runs."""


async def fill(copy, count=ITEMS, table=TABLE):
    versions = {f"item-{number}": str(number) for number in range(count)}
    puts = [
        {"PutRequest": {"Item": {"id": {"S": key}, "version": {"N": version}, "data": {"S": "x" * 500}}}}
        for key, version in versions.items()
    ]
    for at in range(0, count, 25):
        assert not (await copy.call("BatchWriteItem", RequestItems={table: puts[at : at + 25]}))["UnprocessedItems"]
    if table == TABLE:
        copy.items |= versions


async def add_table(copy, name, items):
    await copy.call("CreateTable", **table_request(name))
    await copy.expect(lambda: copy.topology.table_named(name).status == "ACTIVE", "create a table")
    await fill(copy, items, name)


def archiver_of(copy):
    """The table's archiver, or None during a failover."""
    service = copy.cluster.auto_admin.service
    archiver = service and service.archive._archiver
    return archiver and archiver.tables.get(copy.topology.table_named(TABLE).id)


def partitions_of(copy):
    return copy.topology.partitions_of(copy.topology.table_named(TABLE).id)


def leader_of(copy, partition):
    def leads(node):
        return any(each.partition_id == partition.id and each.serving for each in node.hosted_all())

    return next(filter(leads, copy.cluster.nodes))


async def begin_backup(copy, table=TABLE):
    """Return its key in the catalog, and the items that it must have."""
    arn = (await copy.call("CreateBackup", TableName=table, BackupName="mine"))["BackupDetails"]["BackupArn"]
    return arn.partition(":table/")[2], dict(copy.items)


def is_available(copy, key):
    return getattr(BACKUPS.get(copy.topology.records, key), "available", False)


async def assert_finishes(copy, backup):
    key, items = backup
    assert await until(lambda: is_available(copy, key), 120, 0.05)
    assert await archived_items(copy.world.store, BACKUPS.get(copy.topology.records, key).source) == items


class Traffic:
    """Counts the items that snapshots upload, and makes each of their reads take `read_s`.

    `before_read(partition)` is awaited too. `most_reads` has the most that each node was asked at once.
    """

    def __init__(self, copy, read_s):
        self.uploaded, self.read_s = 0, read_s
        self.before_read = lambda _: asyncio.sleep(0)
        self.most_reads, self._reads = Counter(), Counter()
        self._copy = copy

    async def passes(self, items):
        """Wait until so many more items are uploaded. Return False if the snapshot ends first."""
        goal = self.uploaded + items

        def has_ended():
            if any(each.available for each in BACKUPS.all(self._copy.topology.records).values()):
                return True  # the manifest no longer has its snapshot
            return (archiver := archiver_of(self._copy)) and archiver.manifest.is_current and not archiver.snapshot

        assert await until(lambda: self.uploaded >= goal or has_ended(), 120)
        return self.uploaded >= goal

    async def _read(self, calls, table, key, real=snapshot_part.read_items, **options):
        partition = calls.topology.partition_for(table, key)
        node = self._copy.cluster.auto_admin.service._control.view.leader_node(partition)
        self._reads[node] += 1
        self.most_reads |= self._reads
        try:
            await self.before_read(partition)
            await asyncio.sleep(self.read_s)
            return await real(calls, table, key, **options)
        finally:
            self._reads[node] -= 1


@contextmanager
def traffic_of(copy, read_s=0.1, store_s=0.01):
    traffic, of_snapshots = Traffic(copy, read_s), set()

    async def step(part, *arguments, real=snapshot_part.PartCopy.step):
        of_snapshots.add(asyncio.current_task())
        return await real(part, *arguments)

    async def put_run(writer, builder, real=TableWriter.put_run):
        traffic.uploaded += builder._rows * (asyncio.current_task() in of_snapshots)
        return await real(writer, builder)

    copy.world.store.delay_s = store_s
    with (
        patch.object(snapshot_part, "read_items", traffic._read),
        patch.object(snapshot_part.PartCopy, "step", step),
        patch.object(TableWriter, "put_run", put_run),
    ):
        yield traffic
