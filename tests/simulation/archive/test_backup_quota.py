"""Backups fill a quota of their own in a small catalog, and stop neither tables nor their own deletion."""

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from tests.simulation.archive.schedules import (
    add_tables,
    back_up,
    back_up_partly,
    call,
    findings,
    lock,
    metric,
    outcome,
    records,
    saved,
    simulated,
)
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.simulation.identity.world import TABLE, operator_of
from tests.support.waiting import until
from trizone.autoadmin.archive import backup_status
from trizone.autoadmin.catalog import size_limit
from trizone.cluster.clients.commands import SplitPartition
from trizone.cluster.net.grpc_transport import MESSAGE_BYTES_MAX
from trizone.operator_tools.backup import retention

pytestmark = pytest.mark.extended

LIMIT = 10_000
REMEDY = "delete backups, or run trizone cluster backup with a lower --keep"


@contextmanager
def small_catalog(limit=LIMIT):
    with (
        patch.multiple(size_limit, CATALOG_BYTES_MAX=limit, RESERVE_BYTES=limit // 6),
        patch.object(backup_status, "CATALOG_BYTES_MAX", limit),
    ):
        yield


async def fill_quota(site):
    """Create backups until one is refused. Return the last ARN, and the share in use at the first warning."""
    arn, warned_at = "", None
    while not (reply := await site.client.call("CreateBackup", {"TableName": TABLE, "BackupName": "own"})).error:
        arn = reply.body["BackupDetails"]["BackupArn"]
        if warned_at is None and "quota" in await findings(site):
            warned_at = metric(site, "catalog_backups_bytes")[""] / metric(site, "catalog_backups_quota_bytes")[""]
    assert (reply.error, REMEDY in str(reply.body)) == ("LimitExceededException", True)
    return arn, warned_at


@simulated()
async def test_a_full_quota_stops_only_new_backups(site):
    await add_tables(site, "deleted")
    await call(site, "UpdateContinuousBackups", **recovery_request("deleted"))
    with small_catalog():
        arn, warned_at = await fill_quota(site)
        assert 0.75 <= warned_at < 0.85
        assert size_limit.backups_bytes(site.topology) > 0.9 * LIMIT
        assert REMEDY in str(await outcome(back_up(site)))
        await add_tables(site, "one", "two", "three")
        await operator_of(site.cluster).run(SplitPartition(TABLE))
        assert size_limit.has_room(site.topology)
        await call(site, "DeleteTable", TableName="deleted")
        assert await until(lambda: any(each.expires and each.available for each in records(site).values()))
        await call(site, "DeleteBackup", BackupArn=arn)


@simulated(keys=True)
async def test_a_lower_keep_frees_room_for_its_own_backup_and_also_if_that_fails(site):
    await add_tables(site, "one", "two")
    await call(site, "DeleteTable", TableName=TABLE)
    names = [await back_up(site, 30) for _ in range(5)]
    used = size_limit.backups_bytes(site.topology)
    with small_catalog(used + used // 10):
        created = await back_up_partly(site, 30)
        assert REMEDY in created.lacking[0].lack.reason
        assert "Nothing was backed up" in str(await outcome(back_up(site, 30)))
        await asyncio.sleep(retention.RETRY_WITHIN_S)
        newest = await back_up(site, 3)
        assert saved(site).keys() == {names[4], created.name, newest}
        await lock(site, "one", "two")
        assert "Nothing was backed up" in str(await outcome(back_up(site)))
        assert saved(site).keys() == {newest}
        assert "quota" not in await findings(site)


@simulated()
async def test_system_backups_far_beyond_the_quota_stop_new_tables_before_the_catalog_outgrows_a_message(site):
    assert 2 * size_limit.CATALOG_BYTES_MAX + 3 * size_limit.RESERVE_BYTES < MESSAGE_BYTES_MAX
    limit = size_limit._total(site.topology) + 3_000
    with small_catalog(limit):
        request = table_request("brief")
        while not (reply := await site.client.call("CreateTable", request)).error:
            await call(site, "UpdateContinuousBackups", **recovery_request("brief"))
            await call(site, "DeleteTable", TableName="brief")
            assert size_limit._total(site.topology) < 2.5 * limit
        assert reply.error == "LimitExceededException"
        assert size_limit.backups_bytes(site.topology) > limit
