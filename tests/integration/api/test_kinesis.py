"""Kinesis destinations through boto3, with a Kinesis server of our own."""

import json
import time
from itertools import count
from uuid import UUID

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.support.fakes.kinesis import FakeKinesis
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.api.arns import Arns
from trizone.router.admin.policy_lint import policy_warnings
from trizone.router.apis.dynamodb import DYNAMODB

PRECISION = "ApproximateCreationDateTimePrecision"
KINESIS = FakeKinesis()
_names = (f"table-{number}" for number in count())


def client_of(cluster, service="dynamodb"):
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    return boto3.client(service, endpoint_url=cluster.endpoint, region_name=cluster.region, **keys)


class Destination:
    """A new table, and a Kinesis stream of the same name in another account."""

    def __init__(self, cluster):
        self.cluster, self.client, self.name = cluster, client_of(cluster), next(_names)
        self.arn = f"arn:aws:kinesis:us-east-1:123456789012:stream/{self.name}"
        KINESIS.statuses[self.name] = "ACTIVE"
        self.records = KINESIS.records[self.name] = []
        self.client.create_table(
            TableName=self.name,
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
        )

    def call(self, verb, arn=None, **members):
        operation = getattr(self.client, f"{verb}_kinesis_streaming_destination")
        answer = operation(TableName=self.name, StreamArn=arn or self.arn, **members)
        return {name: value for name, value in answer.items() if name != "ResponseMetadata"}

    def listed(self):
        return self.client.describe_kinesis_streaming_destination(TableName=self.name)["KinesisDataStreamDestinations"]

    def put(self, id_, **attributes):
        self.client.put_item(TableName=self.name, Item={"id": {"S": id_}, **attributes})

    def ids(self):
        return [record["dynamodb"]["Keys"]["id"]["S"] for record in self.records]


@pytest.fixture(scope="module")
def cluster():
    with (
        KINESIS.served() as url,
        Cluster(settings={"kinesis_endpoint": url, "ttl_sweep_interval": 0.2}, lazy_partitions=False) as started,
    ):
        yield started


@pytest.fixture
def table(cluster):
    return Destination(cluster)


def test_the_states_and_their_errors(table):
    named = {"TableName": table.name, "StreamArn": table.arn}
    table.put("before")
    assert table.call("enable") == named | {"DestinationStatus": "ENABLING", "EnableKinesisStreamingConfiguration": {}}
    assert table.listed() == [{"StreamArn": table.arn, "DestinationStatus": "ACTIVE"}]
    assert "LatestStreamArn" not in table.client.describe_table(TableName=table.name)["Table"]
    assert client_of(table.cluster, "dynamodbstreams").list_streams(TableName=table.name)["Streams"] == []
    for verb, arn, text in (
        ("enable", table.arn + "2", "must be DISABLED or ENABLE_FAILED to perform ENABLE"),
        ("disable", table.arn + "2", "must be ACTIVE to perform DISABLE"),
        ("update", table.arn + "2", "only allowed in ACTIVE state"),
        ("update", table.arn, f"must have an {PRECISION}"),
    ):
        with pytest.raises(ClientError, match=f"ValidationException.*{text}"):
            table.call(verb, arn)

    micro = {"UpdateKinesisStreamingConfiguration": {PRECISION: "MICROSECOND"}}
    assert table.call("update", **micro) == named | micro | {"DestinationStatus": "UPDATING"}
    table.put("during")
    assert table.call("disable") == named | {"DestinationStatus": "DISABLING"}
    assert table.listed() == [{"StreamArn": table.arn, "DestinationStatus": "DISABLED", PRECISION: "MICROSECOND"}]
    assert table.records[0]["dynamodb"]["ApproximateCreationDateTime"] / 1e6 == pytest.approx(time.time(), abs=600)

    table.put("between")
    table.call("enable")
    assert table.listed() == [{"StreamArn": table.arn, "DestinationStatus": "ACTIVE"}]
    table.put("again")
    table.client.delete_table(TableName=table.name)
    assert table.ids() == ["during", "again"]


def test_a_stream_that_cannot_be_used_fails_after_the_call(table):
    KINESIS.statuses[table.name] = "DELETING"
    reasons = {
        table.arn: "not in Active state",
        table.arn + "-missing": "does not have a permission",
        table.arn.replace("us-east-1", "eu-west-1"): "not in the current region",
        "x" * 37: "is not of the form",
    }
    for arn, reason in reasons.items():
        assert table.call("enable", arn)["DestinationStatus"] == "ENABLING"
        assert table.listed()[-1]["DestinationStatus"] == "ENABLE_FAILED"
        assert reason in table.listed()[-1]["DestinationStatusDescription"]
    for number in range(10):
        table.call("enable", f"{'x' * 37}{number}")
    assert len(table.listed()) == 10


def test_without_an_endpoint_the_description_names_the_setting():
    with Cluster(lazy_partitions=False) as plain:
        table = Destination(plain)
        table.call("enable")
        assert "kinesis_endpoint" in table.listed()[0]["DestinationStatusDescription"]


def test_records_have_both_images_and_binary_values_in_base64_twice(table):
    table.call("enable")
    table.put("a", B={"S": "text"})
    table.put("a", deep={"L": [{"M": {"b": {"B": b"\x12\x02\x08\x7b"}, "set": {"BS": [b"\x01"]}}}]}, end={"N": "9" * 2})
    table.put("expired", end={"N": str(int(time.time()) - 1)})
    specification = {"Enabled": True, "AttributeName": "end"}
    table.client.update_time_to_live(TableName=table.name, TimeToLiveSpecification=specification)
    eventually(lambda: "REMOVE" in [each["eventName"] for each in table.records], timeout=30)

    (modified,) = (each for each in table.records if each["eventName"] == "MODIFY")
    assert UUID(modified.pop("eventID"))
    assert modified["dynamodb"].pop("ApproximateCreationDateTime") / 1e3 == pytest.approx(time.time(), abs=600)
    assert modified["dynamodb"].pop("SizeBytes") > 0
    deep = {"L": [{"M": {"b": {"B": "RWdJSWV3PT0="}, "set": {"BS": ["QVE9PQ=="]}}}]}
    assert modified == {
        "awsRegion": "us-east-1",
        "eventName": "MODIFY",
        "userIdentity": None,
        "recordFormat": "application/json",
        "tableName": table.name,
        "dynamodb": {
            "Keys": {"id": {"S": "a"}},
            "NewImage": {"id": {"S": "a"}, "deep": deep, "end": {"N": "99"}},
            "OldImage": {"id": {"S": "a"}, "B": {"S": "text"}},
            PRECISION: "MILLISECOND",
        },
        "eventSource": "aws:dynamodb",
    }
    (removed,) = (each for each in table.records if each["eventName"] == "REMOVE")
    assert removed["userIdentity"] == {"type": "Service", "principalId": "dynamodb.amazonaws.com"}
    assert "NewImage" not in removed["dynamodb"]


@pytest.mark.extended
def test_a_record_that_is_too_large_or_invalid_is_given_up_alone(table, monkeypatch):
    monkeypatch.setattr(KINESIS, "is_invalid", lambda record: record["dynamodb"]["Keys"]["id"]["S"] == "invalid")
    table.call("enable")
    del KINESIS.statuses[table.name]  # so that the records gather
    for id_ in ("first", "invalid", *(f"filler-{number}" for number in range(9))):
        table.put(id_, data={"B": bytes(390_000 if id_.startswith("filler") else 1)})
    table.put("filler-0", data={"B": b"\x01" * 390_000})
    table.put("last")
    eventually(lambda: "ResourceNotFound" in table.listed()[0].get("DestinationStatusDescription", ""), timeout=30)
    KINESIS.statuses[table.name] = "ACTIVE"
    eventually(lambda: len(table.records) == 11, timeout=30)
    assert sorted(table.ids()) == [*(f"filler-{number}" for number in range(9)), "first", "last"]
    eventually(lambda: "Changes were lost" in table.listed()[0].get("DestinationStatusDescription", ""), timeout=30)
    table.call("disable")
    assert len(table.records) == 11
    assert table.listed()[0]["DestinationStatusDescription"].startswith("Changes were lost")


def test_a_record_above_one_mebibyte_reaches_a_stream_that_takes_it(table, monkeypatch):
    monkeypatch.setattr(KINESIS, "record_bytes_max", 10 << 20)
    table.put("large", data={"B": bytes(390_000)})
    table.call("enable")
    table.put("large", data={"B": b"\x01" * 390_000})
    table.call("disable")
    assert table.ids() == ["large"]


def test_enabling_needs_permissions_on_the_stream_that_no_other_account_id_avoids():
    body = {"TableName": "orders", "StreamArn": "arn:aws:kinesis:us-east-1:999999999999:stream/changes"}
    asked = DYNAMODB.operation("EnableKinesisStreamingDestination").permissions(body, Arns("us-east-1", "1" * 12))
    stream = "arn:aws:kinesis:us-east-1:111111111111:stream/changes"
    assert [(each.action, each.resource) for each in asked] == [
        ("dynamodb:EnableKinesisStreamingDestination", "arn:aws:dynamodb:us-east-1:111111111111:table/orders"),
        ("kinesis:DescribeStream", stream),
        ("kinesis:PutRecords", stream),
    ]
    policy = {"Statement": {"Effect": "Allow", "Action": "kinesis:PutRecords", "Resource": stream}}
    assert policy_warnings(json.dumps(policy), "1" * 12, ["us-east-1"]) == []
