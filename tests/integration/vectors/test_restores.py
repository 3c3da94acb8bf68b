"""Vector indexes in backups, restores, imports and bulk puts."""

import json
import uuid

import boto3
import pytest
from botocore.config import Config

from tests.integration.backups.calls import back_up
from tests.integration.backups.transfers import ended
from tests.integration.vectors.indexes import (
    TENANT,
    await_counts,
    defined,
    index,
    item,
    nearest,
    new_table,
    table_request,
)
from tests.simulation.checkers.restores import recovery_request
from tests.support.launching import running
from trizone import Cluster
from trizone.__main__ import main

pytestmark = pytest.mark.extended

OWN = index("own", SearchSchema=[TENANT], Projection={"ProjectionType": "KEYS_ONLY"})
MISFITS = [item("long", 1, 2, 3), item("text", v="no list")]
ITEMS = [item("a", 3, 4, tenant="t"), item("b", 1, 2), item("none"), *MISFITS]


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    return tmp_path_factory.mktemp("archive")


@pytest.fixture(scope="module")
def client(archive):
    with (
        pytest.MonkeyPatch.context() as patch,
        Cluster(settings={"archive": archive.as_uri()}, lazy_partitions=False) as cluster,
    ):
        patch.setattr("trizone.autoadmin.index_delay.ALLOCATION_S", 0)
        patch.setattr("trizone.router.backups.restore_job.RESTORE_MIN_S", 0)
        patch.setattr("trizone.router.transfers.import_jobs.IMPORT_MIN_S", 0)
        yield cluster.client(config=Config(retries={"total_max_attempts": 1}))


def indexed_later(client):
    """A table whose items predate its indexes."""
    table = new_table(client)
    for each in ITEMS:
        client.put_item(TableName=table, Item=each)
    client.update_table(TableName=table, VectorIndexUpdates=[{"Create": index()}])
    await_counts(client, table, near=2)
    client.update_table(TableName=table, AttributeDefinitions=defined("tenant"), VectorIndexUpdates=[{"Create": OWN}])
    await_counts(client, table, near=2, own=1)
    return table


@pytest.fixture(scope="module")
def source(client):
    return indexed_later(client)


@pytest.fixture(scope="module")
def backup(client, source):
    return back_up(client, source)


@pytest.fixture
def bucket(archive):
    (folder := archive / "buckets" / uuid.uuid4().hex).mkdir(parents=True)
    (folder / "in").write_text("".join(json.dumps({"Item": each}) + "\n" for each in ITEMS))
    return folder.name


def check_whole(client, table, **counts):
    await_counts(client, table, **counts)
    assert nearest(client, table, next(iter(counts))) == ["b", "a"]
    found = client.scan(TableName=table, ConsistentRead=True)["Items"]
    assert {each["pk"]["S"]: each for each in found} == {each["pk"]["S"]: each for each in ITEMS}


def test_a_backup_describes_and_restores_its_indexes_and_all_items(client, backup):
    shown = client.describe_backup(BackupArn=backup)["BackupDescription"]["SourceTableFeatureDetails"]
    assert shown == {"VectorIndexes": [index(), OWN]}
    started = client.restore_table_from_backup(BackupArn=backup, TargetTableName="whole")["TableDescription"]
    assert [each["IndexName"] for each in started["VectorIndexes"]] == ["near", "own"]
    check_whole(client, "whole", near=2, own=1)


@pytest.mark.slow
def test_a_restore_to_a_time_takes_the_chosen_indexes(client, source):
    client.update_continuous_backups(**recovery_request(source))
    client.restore_table_to_point_in_time(
        SourceTableName=source, TargetTableName="part", UseLatestRestorableTime=True, VectorIndexOverride=[index("new")]
    )
    check_whole(client, "part", new=2)
    assert client.describe_table(TableName="part")["Table"]["AttributeDefinitions"] == defined("pk")


def test_an_import_reports_the_items_that_do_not_fit_its_indexes(client, bucket):
    request = table_request(index(), OWN)
    source = {"S3BucketSource": {"S3Bucket": bucket}, "InputFormat": "DYNAMODB_JSON"}
    done = ended(client, client.import_table(**source, TableCreationParameters=request))
    assert (done["ImportStatus"], done["TableCreationParameters"]) == ("FAILED", request)
    assert (done["ImportedItemCount"], done["ErrorCount"]) == (len(ITEMS) - len(MISFITS), len(MISFITS))
    await_counts(client, request["TableName"], near=2, own=1)


def test_a_bulk_put_reports_the_bytes_of_each_index_and_refuses_misfits(client, bucket):
    table = new_table(client, index(), OWN)
    started = client.start_bulk_put_items(
        TableName=table,
        InputS3Configuration={"S3Bucket": bucket, "S3KeyPrefix": "in", "InputFormat": "DYNAMODB_JSON"},
        OutputS3Configuration={"S3Bucket": bucket, "S3KeyPrefix": "out", "OutputType": ["ERROR"]},
    )
    done, entry, tenant = ended(client, started), len("v") + 2 * 4 + len("pk" + "a"), len("tenant" + "t")
    assert done["FailedItemCount"] == len(MISFITS)
    assert done["BulkOperationUsage"][0]["VectorIndexes"] == {
        "near": {"BulkPutVectorBytes": 2 * entry + tenant},
        "own": {"BulkPutVectorBytes": entry + tenant},
    }
    await_counts(client, table, near=2, own=1)


@pytest.mark.slow
@pytest.mark.timeout(240)
def test_a_cluster_restore_brings_the_indexes_back(tmp_path, capsys):
    def cluster(name, *more):
        archive = f"--set=archive={(tmp_path / 'archive').as_uri()}"
        return running("--port", "0", "--data", str(tmp_path / name), archive, *more)

    def command(name, *words, code=0):
        ended_with, shown = main([*words, "--data", str(tmp_path / name)]), capsys.readouterr()
        assert ended_with == code, shown
        return shown.out + shown.err

    def client_of(up):
        keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
        return boto3.client("dynamodb", endpoint_url=up.endpoint(), region_name="us-east-1", **keys)

    with cluster("old") as up:
        table = indexed_later(client_of(up))
        command("old", "cluster", "backup", "nightly")
        command("old", "archive", "verify", "--read-data")
    with cluster("new") as up:
        client = client_of(up)
        command("new", "cluster", "restore", "nightly")
        check_whole(client, table, near=2, own=1)
