"""With its default number of attempts, each SDK finishes a load that the table holds to 200 KB a second."""

from dataclasses import replace

import pytest
from botocore.config import Config

from tests.clients.environments import CLIENTS, INSTALL_SECONDS_MAX, NotHereError, run
from tests.support.endpoint import new_table
from trizone import Cluster

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX)]


@pytest.fixture
def cluster():
    with Cluster(settings={"throttling": "dynamodb", "burst_seconds": 1}, lazy_partitions=False) as cluster:
        units = {"ReadCapacityUnits": 1000, "WriteCapacityUnits": 200}
        table = new_table("throttled", "p:S", BillingMode="PROVISIONED", ProvisionedThroughput=units)
        cluster.client().create_table(**table)
        yield cluster


def throttles(cluster):
    usages = [usage for node in cluster._services.nodes for usage in node.parts.usage.meters.usages.values()]
    return sum(sum(usage.writes.throttled.values()) for usage in usages)


def sizes_until_throttled(cluster):
    """Yield the bytes of a value for each pass. On a busy machine, only larger items bring a client to the limit."""
    for size in (4_000, 8_000, 16_000, 32_000, 64_000):
        yield size
        if throttles(cluster):
            return
    pytest.fail("no write was throttled")


def items(size):
    return [{"p": str(number), "v": "x" * size} for number in range(200)]


def stored(cluster, size):
    """Count the items of the last pass."""
    scan = cluster.client().get_paginator("scan")
    pages = scan.paginate(TableName="throttled", ConsistentRead=True)
    return sum(len(item["v"]["S"]) == size for page in pages for item in page["Items"])


@pytest.mark.parametrize("mode", ["legacy", "standard", "adaptive"])
def test_boto3(cluster, mode):
    table = cluster.resource(config=Config(retries={"mode": mode})).Table("throttled")
    for size in sizes_until_throttled(cluster):
        for item in items(size):
            table.put_item(Item=item)
    assert stored(cluster, size) == 200


def test_a_batch_writer_leaves_nothing_unprocessed(cluster):
    for size in sizes_until_throttled(cluster):
        with cluster.resource().Table("throttled").batch_writer() as writer:
            for item in items(size):
                writer.put_item(Item=item)
    assert stored(cluster, size) == 200


@pytest.mark.parametrize(
    ("name", "program"), [("lib-dynamodb", "throttled.mjs"), ("pynamodb", "throttled_pynamodb.py")]
)
def test_other_sdks(cluster, monkeypatch, name, program):
    client = next(replace(client, program=program) for client in CLIENTS if client.name == name)
    for size in sizes_until_throttled(cluster):
        monkeypatch.setenv("VALUE_BYTES", str(size))
        try:
            assert run(client, cluster.endpoint) == ""
        except NotHereError as reason:
            pytest.skip(str(reason))
    assert stored(cluster, size) == 200
