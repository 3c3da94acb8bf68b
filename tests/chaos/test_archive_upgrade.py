"""Backups, recovery windows and running jobs through an upgrade with a stop."""

import json
from functools import partial
from pathlib import Path

import pytest

from tests.chaos.harness.deployment import CURRENT, deployed
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.support.launching import version_at
from tests.support.samples.grouped_table import index_request
from tests.support.waiting import eventually_async
from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.cluster.objects.folder import FolderStore
from trizone.operator_tools.backup.verify import ArchiveCheck

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]
JOBS_TIMEOUT_S = 240
"""A round of three jobs takes up to 20 s of CPU, and other clusters may leave it a fraction of a core."""


async def stop_and_upgrade(region) -> None:
    await region.stop(*region.settings)
    await region.start(CURRENT, *region.settings)
    await region.healthy()


async def test_each_backup_and_moment_of_an_upgrade_restores(tmp_path: Path) -> None:
    old, archive = version_at("288832b", tmp_path / "old"), tmp_path / "data/archive"
    async with deployed(old, tmp_path / "data", "--routers", "2", "--auto-admins", "3") as (region,):
        client, sources = region.client("admin"), []

        async def step() -> None:
            await client.call("PutItem", {"TableName": "orders", "Item": {"id": {"S": str(len(sources))}}})
            shown = await client.call("CreateBackup", {"TableName": "orders", "BackupName": "step"})
            window = await client.call("DescribeContinuousBackups", {"TableName": "orders"})
            time = window["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]["LatestRestorableDateTime"]
            sources.append((shown["BackupDetails"]["BackupArn"], time))

        async def check(number: int, name: str) -> None:
            arn, time = sources[number]
            await client.call("RestoreTableFromBackup", {"BackupArn": arn, "TargetTableName": f"{name}-backup"})
            moment = {"SourceTableName": "orders", "RestoreDateTime": time, "TargetTableName": f"{name}-moment"}
            await client.call("RestoreTableToPointInTime", moment)
            for table in (f"{name}-backup", f"{name}-moment"):
                await eventually_async(partial(is_active, table), f"{table} is restored")
                assert (await client.call("Scan", {"TableName": table, "ConsistentRead": True}))["Count"] == number + 1

        async def is_active(table: str) -> bool:
            return (await client.call("DescribeTable", {"TableName": table}))["Table"]["TableStatus"] == "ACTIVE"

        async def has_manifests() -> bool:
            return len(list(archive.glob("clusters/*/backups/*/*"))) == len(sources)

        await client.call("CreateTable", table_request("orders"))
        await client.call("UpdateContinuousBackups", recovery_request("orders"))
        await step()
        await step()
        await stop_and_upgrade(region)
        await step()
        await check(0, "lifted")
        await region.reaches("feature_level", SUPPORTED_LEVEL)
        await step()
        await eventually_async(has_manifests, "every backup has a manifest")
        for number in range(len(sources)):
            await check(number, f"after-{number}")
        await client.close()
        assert len(list(archive.glob("clusters/*"))) == 1
        assert (await ArchiveCheck(FolderStore(archive), read_data=True).verify()).is_clean


async def test_imports_restores_and_backfills_go_on_through_an_upgrade(tmp_path: Path) -> None:
    """Three jobs begin just before the stop, under a release that loads no sorted blocks."""
    old, bucket, count = version_at("9000b285", tmp_path / "old"), tmp_path / "data/archive/buckets/bucket", 12_000
    async with deployed(old, tmp_path / "data", "--routers", "2") as (region,):
        client = region.client("admin")
        bucket.mkdir(parents=True)
        items = ({"id": {"S": str(n)}, "group": {"S": str(n % 99)}, "data": {"S": "x" * 300}} for n in range(count))
        (bucket / "items").write_text("\n".join(json.dumps({"Item": item}) for item in items))
        source = {"S3BucketSource": {"S3Bucket": "bucket"}, "InputFormat": "DYNAMODB_JSON"}

        async def has_ended(operation: str, body: dict[str, str]) -> bool:
            return "CREATING" not in str(await client.call(operation, body))

        async def is_listed(table: str) -> bool:
            return table in (await client.call("ListTables", {}))["TableNames"]

        async def counted(table: str, **index: str) -> int:
            is_filled = partial(has_ended, "DescribeTable", {"TableName": table})
            await eventually_async(is_filled, f"{table} is filled", timeout=JOBS_TIMEOUT_S)
            request, found = {"TableName": table, "Select": "COUNT", **index}, 0
            while "LastEvaluatedKey" in (page := await client.call("Scan", request)):
                request["ExclusiveStartKey"], found = page["LastEvaluatedKey"], found + page["Count"]
            return found + page["Count"]

        await client.call(
            "ImportTable", {**source, "ClientToken": "first", "TableCreationParameters": table_request("first")}
        )
        await eventually_async(partial(is_listed, "first"), "the import has created its table")
        assert await counted("first") == count
        created = await client.call("CreateBackup", {"TableName": "first", "BackupName": "one"})
        backup = {"BackupArn": created["BackupDetails"]["BackupArn"]}
        await eventually_async(partial(has_ended, "DescribeBackup", backup), "the backup is available")
        await client.call("UpdateTable", index_request("first", "added"))
        await client.call(
            "ImportTable", {**source, "ClientToken": "imported", "TableCreationParameters": table_request("imported")}
        )
        await client.call("RestoreTableFromBackup", {**backup, "TargetTableName": "restored"})
        await eventually_async(partial(is_listed, "imported"), "the import has created its table")
        assert not await has_ended("DescribeTable", {"TableName": "restored"})
        await stop_and_upgrade(region)
        found = [await counted("imported"), await counted("restored"), await counted("first", IndexName="added")]
        assert found == [count] * 3
        await client.close()


@pytest.mark.parametrize("upgrades_nodes", [True, False], ids=["new nodes", "old nodes"])
async def test_copies_end_between_nodes_and_callers_of_different_releases(upgrades_nodes: bool, tmp_path: Path) -> None:
    """Release 0.7.0 has each store verified after a copy. The table is so large that it does that after a load too."""
    old, count = version_at("edc96e61", tmp_path / "old"), 400
    async with deployed(old, tmp_path / "data") as (region,):
        nodes = region.names("storagenode")
        for name in nodes if upgrades_nodes else sorted(region.settings.keys() - nodes):
            await region.stop(name)
            await region.start(CURRENT, name)
            await region.healthy()
        client = region.client("admin")
        (tmp_path / "data/archive/buckets/bucket").mkdir(parents=True)

        async def described(operation: str, body: dict[str, str]) -> dict:
            async def has_ended() -> bool:
                shown = str(await client.call(operation, body))
                return "CREATING" not in shown and "IN_PROGRESS" not in shown

            await eventually_async(has_ended, f"{operation} shows the end")
            return await client.call(operation, body)

        await client.call("CreateTable", table_request("orders"))
        table = (await described("DescribeTable", {"TableName": "orders"}))["Table"]["TableArn"]
        for number in range(count):
            item = {"id": {"S": str(number)}, "data": {"S": "x" * 3000}}
            await client.call("PutItem", {"TableName": "orders", "Item": item})
        started = await client.call("ExportTableToPointInTime", {"TableArn": table, "S3Bucket": "bucket"})
        export = await described("DescribeExport", {"ExportArn": started["ExportDescription"]["ExportArn"]})
        created = await client.call("CreateBackup", {"TableName": "orders", "BackupName": "one"})
        backup = {"BackupArn": created["BackupDetails"]["BackupArn"]}
        await described("DescribeBackup", backup)
        await client.call("RestoreTableFromBackup", {**backup, "TargetTableName": "restored"})
        await described("DescribeTable", {"TableName": "restored"})
        scan = {"TableName": "restored", "ConsistentRead": True, "Select": "COUNT"}
        first = await client.call("Scan", scan)
        second = await client.call("Scan", {**scan, "ExclusiveStartKey": first["LastEvaluatedKey"]})
        assert (export["ExportDescription"]["ItemCount"], first["Count"] + second["Count"]) == (count, count)
        await client.close()
