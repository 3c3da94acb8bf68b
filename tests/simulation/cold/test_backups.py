"""Backups of a table whose items come slowly."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.archive.stories import run
from tests.simulation.checkers.restores import table_request
from trizone.autoadmin.archive import snapshot_part
from trizone.autoadmin.archive.service import FLUSH_S
from trizone.cluster.archive.records import BACKUPS
from trizone.storagenode.state.changes import archive_reads


@pytest.mark.extended
def test_backups_begin_although_their_first_run_takes_longer_than_a_request_may():
    async def slow_read(*arguments, read=snapshot_part.read_items, **options):
        await asyncio.sleep(FLUSH_S / 6)
        return await read(*arguments, **options)

    async def story(copy, _):
        def available():
            return [each.available for each in BACKUPS.all(copy.topology.records).values()]

        await copy.call("CreateTable", **table_request("slow"))
        puts = [{"PutRequest": {"Item": {"id": {"S": str(number)}}}} for number in range(12)]
        await copy.expect(lambda: copy.topology.table_named("slow").status == "ACTIVE", "create the table")
        await copy.call("BatchWriteItem", RequestItems={"slow": puts})
        with patch.object(snapshot_part, "read_items", slow_read), patch.object(archive_reads, "SLICE_ITEMS", 1):
            for name in ("first", "second"):
                reply = await copy.client.call_once("CreateBackup", {"TableName": "slow", "BackupName": name})
                assert not reply.error
            assert available() == [False, False]
        await copy.expect(lambda: all(available()), "finish the backups")

    run(story)
