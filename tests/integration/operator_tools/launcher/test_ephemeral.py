"""`trizone.Cluster` syncs nothing of its own, yet killed nodes keep every write, and its archive is synced."""

import os
from pathlib import Path
from unittest.mock import patch

from tests.integration.operator_tools.launcher.calls import create_table, found, put
from tests.support.endpoint import LIVE_EXPORTS
from tests.support.waiting import eventually
from trizone import Cluster

KEYS = [f"key-{number}" for number in range(12)]


def test_all_nodes_are_killed_and_lose_nothing() -> None:
    with Cluster() as cluster:
        client = cluster.client()
        create_table(client)
        for key in KEYS:
            put(client, key)
        for node in cluster.nodes:
            cluster.kill(node)
        for node in cluster.nodes:
            cluster.restart(node)
        assert all(found(client, key) for key in KEYS)


def test_only_the_archive_is_synced(tmp_path: Path) -> None:
    synced: set[Path] = set()

    def sync(descriptor: int) -> None:
        synced.add(Path(os.readlink(f"/proc/self/fd/{descriptor}")))

    archive = tmp_path.resolve() / "archive"
    (archive / "buckets" / "exports").mkdir(parents=True)
    with (
        patch("os.fsync", sync),
        patch("os.fdatasync", sync),
        Cluster(settings={"archive": archive.as_uri(), **LIVE_EXPORTS}) as cluster,
    ):
        client = cluster.client()
        create_table(client)
        put(client, "kept")
        backup = client.create_backup(TableName="things", BackupName="backup")["BackupDetails"]["BackupArn"]
        described = lambda: client.describe_backup(BackupArn=backup)["BackupDescription"]  # noqa: E731
        eventually(lambda: described()["BackupDetails"]["BackupStatus"] == "AVAILABLE")
        table = client.describe_table(TableName="things")["Table"]["TableArn"]
        export = client.export_table_to_point_in_time(TableArn=table, S3Bucket="exports")["ExportDescription"]
        exported = lambda: client.describe_export(ExportArn=export["ExportArn"])["ExportDescription"]  # noqa: E731
        eventually(lambda: exported()["ExportStatus"] == "COMPLETED")
    assert all(path.is_relative_to(tmp_path.resolve()) for path in synced)
    for folder in ("clusters", "buckets/exports"):
        assert any(path.is_relative_to(archive / folder) and path.name.endswith("partial") for path in synced)
