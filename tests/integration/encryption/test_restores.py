"""An encrypted archive after its cluster is lost, and from another region."""

import shutil

import pytest

from tests.simulation.checkers.restores import recovery_request
from tests.support.encrypted_tables import (
    INACCESSIBLE,
    ITEM,
    await_items,
    await_status,
    connect,
    create,
    files,
    rejection,
)
from tests.support.launching import running
from trizone import Cluster
from trizone.__main__ import main

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]


def test_an_empty_cluster_needs_only_the_archive_and_the_key(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))
    data, archive, keys, wrong = (tmp_path / name for name in ("data", "archive", "keys", "wrong"))

    def new_cluster(key_file):
        shutil.rmtree(data, ignore_errors=True)
        settings = ("--set", f"archive={archive.as_uri()}", "--set", "key_check_interval=0.1")
        encryption = ("--encryption-key-file", str(key_file)) if key_file else ()
        return running("--port", "0", "--data", str(data), *settings, *encryption)

    def command(*words, code=0, place=("--data", data)):
        ended, shown = main([*map(str, (*words, *place))]), capsys.readouterr()
        assert ended == code, shown
        return shown.out + shown.err

    def verify(key_file, code):
        setting = ("--set", f"encryption_key_file={key_file}") if key_file else ()
        return command("archive", "verify", "--read-data", *setting, code=code, place=("--archive", archive))

    def assert_refused(client, problem, name="nightly"):
        before = files(archive / "clusters")
        assert problem in command("cluster", "restore", name, code=1)
        assert (client.list_tables()["TableNames"], client.list_backups()["BackupSummaries"]) == ([], [])
        assert files(archive / "clusters") == before

    with new_cluster(keys) as up:
        client = connect(up)
        command("key", "create", "mine")
        create(client, "orders", "alias/mine")
        command("cluster", "backup", "one-key")
        create(client, "prices")
        client.update_continuous_backups(**recovery_request("orders"))
        command("cluster", "backup", "nightly")
        command("key", "rotate", "mine")
        command("key", "disable", "mine")
        await_status(client, "orders", INACCESSIBLE)
        assert "KMS key disabled error" in command("cluster", "backup", "locked", code=1)
        command("cluster", "backup", "--delete", "locked")  # it is partial, which would fail every check below

    assert "KMS key disabled error" in verify(keys, 1)
    assert "a key was not tried" in verify(None, 0)
    for key_file, problem in ((None, "needs the setting encryption_key_file"), (wrong, "lacks the key")):
        with new_cluster(key_file) as up:
            assert_refused(connect(up), problem)
    assert "No object is missing or damaged" in verify(wrong, 1)
    with new_cluster(keys) as up:
        assert_refused(client := connect(up), "KMS key disabled error", "one-key")
        for _ in range(2):
            assert "orders: not restored, because KMS key disabled" in command("cluster", "restore", "nightly", code=1)
            assert client.list_tables()["TableNames"] == ["prices"]
        command("key", "enable", "mine")
        assert "Everything can be restored" in verify(keys, 0)
        command("cluster", "restore", "nightly")
        for name in ("orders", "prices"):
            assert client.scan(TableName=name, ConsistentRead=True)["Items"] == [ITEM]


def test_another_region_restores_a_backup_and_a_moment(tmp_path):
    east, west, keys = "us-east-1", "eu-west-1", tmp_path / "keys"
    assert main(["key", "create", "--file", str(keys)]) == main(["key", "create", "mine", "--file", str(keys)]) == 0
    settings = {"archive": (tmp_path / "archive").as_uri()}
    with Cluster(other_regions=[west], encrypt=keys, settings=settings) as cluster:
        source, target = cluster.client(region=east), cluster.client(region=west)
        table = create(source, "orders", "alias/mine")["TableArn"]
        source.update_continuous_backups(**recovery_request("orders"))
        backup = source.create_backup(TableName="orders", BackupName="one")["BackupDetails"]["BackupArn"]
        own = {"SSESpecificationOverride": {"Enabled": False}}
        target.restore_table_from_backup(TargetTableName="backup", BackupArn=backup, **own)
        target.restore_table_to_point_in_time(
            TargetTableName="moment", SourceTableArn=table, UseLatestRestorableTime=True, **own
        )
        for name in ("backup", "moment"):
            await_items(target, name)
        assert main(["key", "disable", "mine", "--file", str(keys)]) == 0
        refused = rejection(target.restore_table_from_backup, TargetTableName="refused", BackupArn=backup, **own)
        assert refused.startswith("KMS key disabled error")
