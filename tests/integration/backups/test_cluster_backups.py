"""The procedure of docs/running/cluster-backups.md after all disks are lost."""

import json
import shutil
import signal
import time
from unittest.mock import Mock, patch

import boto3
import pytest

from tests.integration.backups.calls import contents, put, refusal
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.support.launching import is_alive, pids_of, running
from tests.support.waiting import eventually
from trizone.__main__ import main

pytestmark = pytest.mark.extended

TAGS = [{"Key": "team", "Value": "shop"}]
STREAM = {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}


@pytest.mark.timeout(240)
def test_a_cluster_of_another_size_comes_back_from_the_archive_and_the_key_file(tmp_path, capsys):
    data, archive, policy = tmp_path / "data", tmp_path / "other disk", tmp_path / "policy.json"
    policy.write_text(json.dumps({"Statement": {"Effect": "Allow", "Action": "dynamodb:Scan", "Resource": "*"}}))

    def cluster(key, *more):
        places = ("--data", str(data), "--key-file", str(tmp_path / key), "--set", f"archive={archive.as_uri()}")
        return running("--port", "0", "--auth", "enforce", *places, *more)

    def command(*words, code=0):
        ended, shown = main([*map(str, words), "--data", str(data)]), capsys.readouterr()
        assert ended == code, shown
        return shown.out + shown.err

    def client_of(user):
        keys = {"aws_access_key_id": user["access_key"], "aws_secret_access_key": user["secret"]}
        return boto3.client("dynamodb", endpoint_url=endpoint, region_name="us-east-1", **keys)

    with cluster("old.key") as up:
        endpoint = up.endpoint()
        root, reader = (
            json.loads(command("user", "create", *each, "--json")) for each in (["root", "--admin"], ["app"])
        )
        command("user", "policy", "put", "app", "read", policy)
        client = client_of(root)
        client.create_table(**table_request("orders"), Tags=TAGS, StreamSpecification=STREAM)
        prices = table_request("prices")
        index = {"IndexName": "warm", "KeySchema": prices["KeySchema"], "Projection": {"ProjectionType": "ALL"}}
        index["WarmThroughput"] = {"WriteUnitsPerSecond": 9_000}
        client.create_table(**prices, GlobalSecondaryIndexes=[index], DeletionProtectionEnabled=True)
        client.update_time_to_live(TableName="orders", TimeToLiveSpecification={"Enabled": True, "AttributeName": "t"})
        client.update_continuous_backups(**recovery_request("orders", RecoveryPeriodInDays=7))
        put(client, "orders", a=1)
        put(client, "prices", a=2)
        began = time.time()
        behind = Mock(wraps=time, time=lambda: began - 86_400)  # the operator's clock must not date the backups
        with (
            patch("trizone.operator_tools.backup.backup.time", behind),
            patch("trizone.operator_tools.backup.copies.time", behind),
        ):
            assert "2 tables and 2 users" in command("cluster", "backup", "nightly")
        dates = [each["BackupCreationDateTime"].timestamp() for each in client.list_backups()["BackupSummaries"]]
        assert min(dates) > began - 1
        assert "is taken" in command("cluster", "backup", "nightly", code=1)
        put(client, "orders", b=3)
        client.describe_continuous_backups(TableName="orders")
        assert "s behind" in command("status")
        pids = pids_of(data).values()
        up.stop(signal.SIGKILL)
        eventually(lambda: not any(map(is_alive, pids)))
    shutil.rmtree(data)

    with cluster("new.key", "--nodes-per-zone", "2") as up:
        endpoint, key = up.endpoint(), ("--key-file", tmp_path / "old.key")
        assert "--key-file" in command("cluster", "restore", code=2)
        assert "not in the key file" in command("cluster", "restore", "--key-file", tmp_path / "new.key", code=2)
        assert command("cluster", "restore", *key).count("restored as of") == 2
        client = client_of(root)
        assert [contents(client, "orders"), contents(client, "prices")] == [{"a": 1, "b": 3}, {"a": 2}]
        orders = client.describe_table(TableName="orders")["Table"]
        assert orders["StreamSpecification"] == STREAM
        assert client.list_tags_of_resource(ResourceArn=orders["TableArn"])["Tags"] == TAGS
        assert client.describe_time_to_live(TableName="orders")["TimeToLiveDescription"]["AttributeName"] == "t"
        assert "'RecoveryPeriodInDays': 7" in str(client.describe_continuous_backups(TableName="orders"))
        (index,) = client.describe_table(TableName="prices")["Table"]["GlobalSecondaryIndexes"]
        assert index["WarmThroughput"]["WriteUnitsPerSecond"] == 9_000
        assert "protected against deletion" in refusal(client.delete_table, TableName="prices")
        assert client_of(reader).scan(TableName="prices", ConsistentRead=True)["Count"] == 1
        assert "AccessDenied" in refusal(client_of(reader).create_backup, TableName="prices", BackupName="mine")
        assert "restored as of" not in command("cluster", "restore", *key)

        assert "already has a table" in command("cluster", "restore", "nightly", *key, code=1)
        client.update_table(TableName="prices", DeletionProtectionEnabled=False)
        for name in ("orders", "prices"):
            client.delete_table(TableName=name)
        command("cluster", "restore", "nightly", *key)
        assert contents(client, "orders") == {"a": 1}
        assert len(client.list_backups()["BackupSummaries"]) == 2
        command("cluster", "backup", "--delete", "nightly")
        assert "nightly" not in command("cluster", "backup", "--list")
        assert client.list_backups()["BackupSummaries"] == []
