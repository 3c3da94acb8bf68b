"""Backups, restores and exports of the past through boto3, with the archive in a folder."""

import gzip
import json
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration.backups.calls import active, back_up, contents, put, refusal
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.support.waiting import eventually
from trizone import Cluster

TABLES = "arn:aws:dynamodb:us-east-1:000000000000:table"
ABSENT = f"{TABLES}/absent/backup/01700000000000-0123abcd"
UNITS = {"ReadCapacityUnits": 3, "WriteCapacityUnits": 4}


def keys(*names):
    return [{"AttributeName": name, "KeyType": kind} for name, kind in zip(names, ("HASH", "RANGE"), strict=False)]


GLOBAL = {"IndexName": "by-colour", "KeySchema": keys("colour"), "Projection": {"ProjectionType": "ALL"}}
LOCAL = {"IndexName": "by-size", "KeySchema": keys("id", "size"), "Projection": {"ProjectionType": "KEYS_ONLY"}}
ITEM = {name: {"S": name} for name in ("id", "part", "colour", "size")} | {"set": {"BS": [b"\0", b"\xff"]}}


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    return tmp_path_factory.mktemp("the archive")


@pytest.fixture(scope="module")
def client(archive):
    with Cluster(
        settings={"archive": archive.as_uri(), "incremental_export_seconds_min": 0}, lazy_partitions=False
    ) as cluster:
        yield cluster.client()


@pytest.fixture
def table(client):
    return client.create_table(**table_request(uuid.uuid4().hex))["TableDescription"]["TableName"]


@pytest.fixture(scope="module")
def rich(client):
    """The ARN of a backup of a table with all features."""
    client.create_table(
        TableName="rich",
        KeySchema=keys("id", "part"),
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in list(ITEM)[:4]],
        BillingMode="PAY_PER_REQUEST",
        GlobalSecondaryIndexes=[GLOBAL],
        LocalSecondaryIndexes=[LOCAL],
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"},
        SSESpecification={"Enabled": True},
        DeletionProtectionEnabled=True,
        Tags=[{"Key": "team", "Value": "shop"}],
    )
    client.put_item(TableName="rich", Item=ITEM)
    return back_up(client, "rich")


def next_second():
    """A whole second between the writes before and after this call. boto3 sends no fractions."""
    second = int(time.time() + 0.01) + 1
    eventually(lambda: time.time() > second + 0.01)
    return second


def test_a_backup_outlives_its_table_and_has_no_later_write(client, table):
    put(client, table, a=1, b=2)
    arn = back_up(client, table)
    put(client, table, a=3, b=None, c=4)
    client.delete_table(TableName=table)
    shown = client.describe_backup(BackupArn=arn)["BackupDescription"]
    assert (shown["SourceTableDetails"]["ItemCount"], shown["SourceTableFeatureDetails"]) == (2, {})
    client.restore_table_from_backup(BackupArn=arn, TargetTableName=table)
    assert contents(client, table) == {"a": 1, "b": 2}


def test_a_restore_has_the_indexes_and_none_of_the_other_features(client, rich):
    features = client.describe_backup(BackupArn=rich)["BackupDescription"]["SourceTableFeatureDetails"]
    assert set(features) == {"LocalSecondaryIndexes", "GlobalSecondaryIndexes", "StreamDescription", "SSEDescription"}
    client.restore_table_from_backup(BackupArn=rich, TargetTableName="plain")
    shown = active(client, "plain")
    assert not {"StreamSpecification", "RestoreSummary"} & set(shown)
    assert (shown["DeletionProtectionEnabled"], shown["SSEDescription"]["Status"]) == (False, "ENABLED")
    assert client.list_tags_of_resource(ResourceArn=shown["TableArn"])["Tags"] == []
    assert shown["GlobalSecondaryIndexes"][0]["ItemCount"] == shown["LocalSecondaryIndexes"][0]["ItemCount"] == 1
    assert client.scan(TableName="plain", ConsistentRead=True)["Items"] == [ITEM]


def test_overrides_change_billing_indexes_and_encryption(client, rich):
    client.restore_table_from_backup(
        BackupArn=rich,
        TargetTableName="changed",
        BillingModeOverride="PROVISIONED",
        ProvisionedThroughputOverride=UNITS,
        GlobalSecondaryIndexOverride=[{**GLOBAL, "IndexName": "renamed", "ProvisionedThroughput": UNITS}],
        LocalSecondaryIndexOverride=[],
        SSESpecificationOverride={"Enabled": False},
    )
    shown = active(client, "changed")
    assert not {"LocalSecondaryIndexes", "SSEDescription"} & set(shown)
    assert [each["AttributeName"] for each in shown["AttributeDefinitions"]] == ["colour", "id", "part"]
    assert shown["ProvisionedThroughput"]["WriteCapacityUnits"] == 4
    assert shown["GlobalSecondaryIndexes"][0]["IndexName"] == "renamed"


@pytest.mark.parametrize(
    ("request_", "text"),
    [
        ({"BillingModeOverride": "PROVISIONED"}, "Must override ProvisionedThroughput if"),
        ({"ProvisionedThroughputOverride": UNITS}, "unless BillingMode is PROVISIONED"),
        (
            {"BillingModeOverride": "PROVISIONED", "ProvisionedThroughputOverride": UNITS},
            "throughput for index by-colour",
        ),
        ({"OnDemandThroughputOverride": {"MaxReadRequestUnits": 0}}, "outside of valid range"),
        ({"GlobalSecondaryIndexOverride": [LOCAL]}, "Index by-size does not match"),
        ({"GlobalSecondaryIndexOverride": [{**GLOBAL, "Projection": {}}]}, "does not match"),
        ({"GlobalSecondaryIndexOverride": [GLOBAL, GLOBAL]}, "Duplicate index name"),
        ({"TargetTableName": "rich"}, "TableAlreadyExistsException: Table already exists: rich"),
        ({"BackupArn": ABSENT}, f"BackupNotFoundException: Backup not found: {ABSENT}"),
        ({"BackupArn": f"{TABLES}/rich"}, "Invalid Backup ARN"),
        ({"BackupArn": f"{TABLES}/rich/backup/../1"}, "BackupArn is not valid"),
        ({"BackupArn": ABSENT.replace(":000", ":111")}, "AccessDeniedException"),
    ],
)
def test_a_bad_restore_is_refused(client, rich, request_, text):
    request = {"BackupArn": rich, "TargetTableName": "never", **request_}
    assert text in refusal(client.restore_table_from_backup, **request)


def test_listings_need_no_table_name(client, rich):
    assert rich in [each["BackupArn"] for each in client.list_backups()["BackupSummaries"]]
    assert client.list_contributor_insights()["ContributorInsightsSummaries"] == []


def test_backups_are_listed_in_order_and_one_delete_wins(client, table):
    arns = [back_up(client, table) for _ in range(3)]
    assert client.list_backups(TableName=table, Limit=2)["LastEvaluatedBackupArn"] == arns[1]
    with ThreadPoolExecutor(4) as pool:
        errors = [each.exception() for each in [pool.submit(client.delete_backup, BackupArn=arns[1]) for _ in range(4)]]
    assert sorted(type(error).__name__ for error in errors) == [*["BackupNotFoundException"] * 3, "NoneType"]
    rest = client.list_backups(TableName=table, Limit=1, ExclusiveStartBackupArn=arns[1])
    assert [each["BackupArn"] for each in rest["BackupSummaries"]] == arns[2:]
    assert "LastEvaluatedBackupArn" not in rest
    assert client.list_backups(TableName=table, TimeRangeUpperBound=1)["BackupSummaries"] == []
    assert "table name predicate" in refusal(client.list_backups, TableName=table, ExclusiveStartBackupArn=ABSENT)


@pytest.mark.extended
def test_recovery_restores_a_second_the_present_and_a_deleted_table(client, table):
    def restore(target="never", **members):
        client.restore_table_to_point_in_time(SourceTableName=table, TargetTableName=target, **members)

    assert "recovery is not enabled" in refusal(restore, UseLatestRestorableTime=True)
    put(client, table, a=1)
    client.update_continuous_backups(**recovery_request(table))
    put(client, table, b=2)
    second = next_second()
    put(client, table, a=None, b=3)
    assert "Either one of" in refusal(restore)
    for wrong in (second - 600, second + 600):
        assert refusal(restore, RestoreDateTime=wrong).startswith("InvalidRestoreTimeException")
    restore("then", RestoreDateTime=second)
    restore("now", UseLatestRestorableTime=True)
    put(client, table, c=4)
    client.delete_table(TableName=table)
    assert client.list_backups(TableName=table)["BackupSummaries"] == []
    (last,) = client.list_backups(TableName=table, BackupType="SYSTEM")["BackupSummaries"]
    assert last["BackupName"] == f"{table}$DeletedTableBackup"
    assert "not allowed to delete the system backup" in refusal(client.delete_backup, BackupArn=last["BackupArn"])
    client.restore_table_from_backup(BackupArn=last["BackupArn"], TargetTableName="last")
    assert [contents(client, name) for name in ("then", "now", "last")] == [
        {"a": 1, "b": 2},
        {"b": 3},
        {"b": 3, "c": 4},
    ]


def test_exports_show_a_past_second_and_the_net_changes_since(client, table, archive):
    def export(**members):
        started = client.export_table_to_point_in_time(TableArn=f"{TABLES}/{table}", S3Bucket="out", **members)
        arn = started["ExportDescription"]["ExportArn"]
        summary = eventually(lambda: client.describe_export(ExportArn=arn)["ExportDescription"].get("ExportManifest"))
        file = json.loads((bucket / summary).with_name("manifest-files.json").read_text())["dataFileS3Key"]
        return list(map(json.loads, gzip.decompress((bucket / file).read_bytes()).splitlines()))

    def changes(**members):
        period = {"ExportFromTime": second, **members}
        return {
            line["Keys"]["id"]["S"]: [
                image in line and int(line[image]["n"]["N"]) for image in ("OldImage", "NewImage")
            ]
            for line in export(ExportType="INCREMENTAL_EXPORT", IncrementalExportSpecification=period)
        }

    (bucket := archive / "buckets/out").mkdir(parents=True)
    client.update_continuous_backups(**recovery_request(table))
    put(client, table, changed=1, deleted=2, same=3)
    second = next_second()
    put(client, table, changed=4, deleted=None, same=5, new=6, brief=7)
    put(client, table, changed=8, same=3, brief=None)
    assert sorted(line["Item"]["n"]["N"] for line in export(ExportTime=second)) == ["1", "2", "3"]
    assert changes() == {"changed": [1, 8], "deleted": [2, False], "new": [False, 6]}
    assert changes(ExportViewType="NEW_IMAGE") == {"changed": [False, 8], "deleted": [False, False], "new": [False, 6]}
    above = {"FilterExpression": "n > :n", "ExpressionAttributeValues": {":n": {"N": "7"}}, "ProjectionExpression": "n"}
    assert export(FilterSpecification=above) == [{"Item": {"n": {"N": "8"}}}]
    assert "greater than the current time" in refusal(changes, ExportToTime=second + 600)
