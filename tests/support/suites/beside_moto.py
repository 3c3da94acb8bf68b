"""A user's tests that combine DynamoDB with moto's buckets, or are left to moto."""

import gzip
import json
import unittest

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import EndpointConnectionError
from moto import mock_aws

import trizone.suite

SCHEMA = {
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "BillingMode": "PAY_PER_REQUEST",
}
ONCE = Config(retries={"total_max_attempts": 1})


def client(service="dynamodb", region="us-east-1", **options):
    return boto3.client(service, region, **{"aws_access_key_id": "any", "aws_secret_access_key": "any", **options})


def is_on_trizone():
    """moto answers CreateTable without a TableId."""
    created = client().create_table(TableName="probe", **SCHEMA)["TableDescription"]
    client().delete_table(TableName="probe")
    return "TableId" in created


def line(name):
    return json.dumps({"Item": {"id": {"S": name}}})


def ids(table):
    return sorted(item["id"]["S"] for item in client().scan(TableName=table)["Items"])


def imported(table, prefix, bucket="barn", **options):
    source = {"S3Bucket": bucket, "S3KeyPrefix": prefix}
    parameters = {"TableName": table, **SCHEMA}
    started = client().import_table(
        S3BucketSource=source, InputFormat="DYNAMODB_JSON", TableCreationParameters=parameters, **options
    )
    return client().describe_import(ImportArn=started["ImportTableDescription"]["ImportArn"])["ImportTableDescription"]


@mock_aws
def test_items_travel_through_a_bucket():
    s3, db = client("s3"), client()
    s3.create_bucket(Bucket="barn")
    for key in ("in/", "in/rye", "in/deep/oats", "in/../../escaped", "out/other"):
        s3.put_object(Bucket="barn", Key=key, Body=line(key))
    arn = imported("sacks", "in/")["TableArn"]
    assert ids("sacks") == ["in/deep/oats", "in/rye"]
    db.update_continuous_backups(
        TableName="sacks", PointInTimeRecoverySpecification={"PointInTimeRecoveryEnabled": True}
    )
    started = db.export_table_to_point_in_time(TableArn=arn, S3Bucket="barn", S3Prefix="dump")["ExportDescription"]
    export = db.describe_export(ExportArn=started["ExportArn"])["ExportDescription"]
    assert json.load(s3.get_object(Bucket="barn", Key=export["ExportManifest"])["Body"])["itemCount"] == 2
    data = export["ExportManifest"].replace("manifest-summary.json", "data/")
    s3.put_object(Bucket="barn", Key=f"{data}more.gz", Body=gzip.compress(line("added").encode()))
    assert imported("copy", data, InputCompressionType="GZIP")["ImportStatus"] == "COMPLETED"
    assert ids("copy") == ["added", "in/deep/oats", "in/rye"]


@mock_aws
def test_a_bulk_put_reads_and_writes_one_bucket():
    s3, db = client("s3"), client()
    s3.create_bucket(Bucket="barn")
    s3.put_object(Bucket="barn", Key="in", Body=f'{line("rye")}\n{{"Item": {{}}}}')
    db.create_table(TableName="sacks", **SCHEMA)
    db.start_bulk_put_items(
        TableName="sacks",
        InputS3Configuration={"S3Bucket": "barn", "S3KeyPrefix": "in", "InputFormat": "DYNAMODB_JSON"},
        OutputS3Configuration={"S3Bucket": "barn", "S3KeyPrefix": "out", "OutputType": ["ERROR"]},
    )
    assert ids("sacks") == ["rye"]
    assert any("/errors/" in each["Key"] for each in s3.list_objects_v2(Bucket="barn", Prefix="out")["Contents"])


@pytest.mark.trizone_off
@mock_aws
def test_a_marked_test_has_motos_accounts_and_partitions():
    created = client(region="cn-north-1").create_table(TableName="sacks", **SCHEMA)["TableDescription"]
    assert created["TableArn"].startswith("arn:aws-cn:")
    client().create_table(TableName="sacks", **SCHEMA)
    role = client("sts").assume_role(RoleArn="arn:aws:iam::999999999999:role/miller", RoleSessionName="mill")
    assert client(aws_access_key_id=role["Credentials"]["AccessKeyId"]).list_tables()["TableNames"] == []


@pytest.mark.trizone_off
def test_a_marked_test_without_a_mock_reaches_its_own_endpoint_but_not_aws():
    with pytest.raises(EndpointConnectionError):
        client(endpoint_url="http://127.0.0.1:1", config=ONCE).list_tables()
    with pytest.raises(RuntimeError, match="no mock"):
        client(config=ONCE).list_tables()


@pytest.fixture(scope="module")
def wide():
    with mock_aws():
        assert is_on_trizone()
        yield
        assert is_on_trizone()


@pytest.fixture(scope="class")
def of_class():
    assert not is_on_trizone()
    yield
    assert not is_on_trizone()


@pytest.mark.trizone_off
@pytest.mark.usefixtures("wide", "of_class")
class TestMarkedClass:
    def test_only_its_own_fixtures_follow_the_marker(self):
        assert not is_on_trizone()


class Decorated(unittest.TestCase):
    def setUp(self):
        mock = mock_aws()
        mock.start()
        self.addCleanup(mock.stop)
        self.is_set_up_on_trizone = is_on_trizone()

    @trizone.suite.off
    def test_1_off(self):
        assert not self.is_set_up_on_trizone
        assert not is_on_trizone()

    def test_2_on_again(self):
        assert self.is_set_up_on_trizone


@trizone.suite.off
class DecoratedClass(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        with mock_aws():
            assert not is_on_trizone()

    tearDownClass = setUpClass

    @mock_aws
    def test_off(self):
        assert not is_on_trizone()
