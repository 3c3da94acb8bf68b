"""Backups and recovery windows through a rolling upgrade from the release without histories."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest

from tests.chaos.harness.deployment import CURRENT, deployed
from tests.chaos.harness.real_cluster import until
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.support.launching import version_at
from trizone.backup.verify import ArchiveCheck
from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.cluster.objects.folder import FolderStore

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.mark.parametrize("roles", [("autoadmin", "storagenode", "router"), ("router", "storagenode", "autoadmin")])
async def test_each_backup_and_moment_of_an_upgrade_restores(roles: tuple[str, ...], tmp_path: Path) -> None:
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
                await until(partial(is_active, table), f"{table} is restored")
                assert (await client.call("Scan", {"TableName": table, "ConsistentRead": True}))["Count"] == number + 1

        async def is_active(table: str) -> bool:
            return (await client.call("DescribeTable", {"TableName": table}))["Table"]["TableStatus"] == "ACTIVE"

        async def has_manifests() -> bool:
            return len(list(archive.glob("clusters/*/backups/*/*"))) == len(sources)

        await client.call("CreateTable", table_request("orders"))
        await client.call("UpdateContinuousBackups", recovery_request("orders"))
        await step()
        for role in roles:
            for name in region.names(role):
                await region.stop(name)
                await region.start(CURRENT, name)
                await until(partial(region.get, name, "/readyz?synced"), f"{name} is in sync")
                await region.healthy()
                await step()
            await check(len(sources) - 1, role)
        await region.reaches("feature_level", SUPPORTED_LEVEL)
        await step()
        await until(has_manifests, "every backup has a manifest")
        for number in range(0, len(sources), 3):
            await check(number, f"after-{number}")
        await client.close()
        assert len(list(archive.glob("clusters/*"))) == 1
        assert (await ArchiveCheck(FolderStore(archive), read_data=True).verify()).is_clean
