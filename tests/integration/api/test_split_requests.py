"""Splits as users cause them: by `Cluster.split`, by size and throughput, and from the command line."""

import json
import uuid
from urllib.request import urlopen

import boto3
import pytest

from tests.support.endpoint import new_table
from tests.support.launching import running
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.__main__ import main

UNITS = {"ProvisionedThroughput": {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}}
INDEX = {
    "IndexName": "by_s",
    "KeySchema": [{"AttributeName": "s", "KeyType": "HASH"}, {"AttributeName": "p", "KeyType": "RANGE"}],
    "Projection": {"ProjectionType": "KEYS_ONLY"},
    **UNITS,
}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(auto_admins=3) as cluster:
        yield cluster


def filled(client, size=1, **members):
    """A table of one partition with ten items in one collection."""
    name = f"split-{uuid.uuid4()}"
    client.create_table(**new_table(name, "p:S", "s:N", BillingMode="PROVISIONED", **UNITS, **members))
    items = [{"p": {"S": "a"}, "s": {"N": str(n)}, "v": {"S": "x" * size}} for n in range(10)]
    client.batch_write_item(RequestItems={name: [{"PutRequest": {"Item": item}} for item in items]})
    return name


@pytest.fixture
def trizone(capsys):
    def run(*arguments, code=0):
        assert main([*map(str, arguments)]) == code
        output = capsys.readouterr()
        return json.loads(output.out) if "--json" in arguments else output.out + output.err

    return run


def test_each_form_of_a_key_cuts_where_it_says(cluster, trizone):
    def items():
        return [each["items"] for each in trizone("status", "--json", "--table", name, cluster.endpoint)["partitions"]]

    name = filled(cluster.client())
    for at in ("a", ("a", 1), {"s": {"N": "3.0"}, "p": {"S": "a"}}, {"p": "a", "s": 6}):
        cluster.split(name, at)
    assert eventually(lambda: items() == [0, 1, 2, 3, 4])
    wrong = {"already begins": ("a", 3), "must consist of p": {"s": 1}, "not empty": "", "(?i)numer": ("a", "x")}
    for text, at in wrong.items():
        with pytest.raises(ValueError, match=text):
            cluster.split(name, at)
    with pytest.raises(ValueError, match="no active partition"):
        cluster.split(name, partition=10**9)


def test_an_index_and_the_ledger_split_too(cluster):
    client = cluster.client()
    name = filled(client, GlobalSecondaryIndexes=[INDEX])
    put = {"Put": {"TableName": name, "Item": {"p": {"S": "b"}, "s": {"N": "5"}}}}
    client.transact_write_items(TransactItems=[put])
    cluster.split(f"{name}/by_s", (5, "b"))
    cluster.split("(internal)")
    client.transact_write_items(TransactItems=[put])
    assert eventually(lambda: client.scan(TableName=name, IndexName="by_s")["Count"] == 11)


@pytest.mark.extended
def test_warm_throughput_is_updating_until_its_partitions_exist(cluster, trizone):
    client = cluster.client()
    name = filled(client)
    shown = client.update_table(TableName=name, WarmThroughput={"WriteUnitsPerSecond": 2_500})["TableDescription"]
    assert shown["WarmThroughput"]["Status"] == "UPDATING"
    eventually(lambda: client.describe_table(TableName=name)["Table"]["WarmThroughput"]["Status"] == "ACTIVE")
    assert len(trizone("status", "--json", "--table", name, cluster.endpoint)["partitions"]) == 3


@pytest.mark.slow
def test_the_commands_on_real_processes(tmp_path, trizone):
    def completed():
        return sorted(job["subject"] for job in trizone("jobs", "--json", *data) if job["state"] == "COMPLETED")

    data = ("--data", str(tmp_path / "data"))
    with running("--port", "0", *data, "--partition-bytes", "0.1MB", "--set", "log_segment_bytes=4194304") as up:
        keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
        client = boto3.client("dynamodb", "us-east-1", endpoint_url=up.endpoint(), **keys)
        name = filled(client, 11_000)
        assert eventually(completed) == [f"{name}, partition 1 (size)"]
        assert "has split into" in trizone("partition", "split", name, "--at", "a", "--at", "9", *data)
        assert f"Did you mean {name}" in trizone("partition", "split", name[:-1], *data, code=1)
        assert "not valid JSON" in trizone("partition", "split", name, "--at", "{p", *data, code=2)
        status = trizone("status", "--json", *data)
        first, second = status["sealed_partitions"]
        left, middle, right = (each for each in status["partitions"] if each["table"] == name)
        assert first["children"] == [left["partition"], second["partition"]]
        assert middle["parent"] == right["parent"] == second["partition"]
        assert right["keys"] == [middle["keys"][1], None]
        details = trizone("status", "--table", name, *data)
        assert "+..ffffffff" in details
        assert details.count("(sealed)") == 2
        (metrics,) = [each["metrics"] for each in status["processes"] if each["role"] == "autoadmin"]
        with urlopen(f"http://{metrics}/metrics", timeout=20) as page:
            assert b'trizone_autoadmin_splits_total{cause="size"} 1.0' in page.read()
        definitions = client.describe_table(TableName=name)["Table"]["AttributeDefinitions"]
        client.update_table(
            TableName=name, AttributeDefinitions=definitions, GlobalSecondaryIndexUpdates=[{"Create": INDEX}]
        )
        trizone("jobs", "--watch", *data)
        assert f"{name}/by_s" in completed()
