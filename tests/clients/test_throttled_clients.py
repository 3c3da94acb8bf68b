"""With its default number of attempts, each SDK finishes a load that the table holds to 50 items a second."""

from dataclasses import replace

import pytest
from botocore.config import Config

from tests.clients.environments import CLIENTS, INSTALL_SECONDS_MAX, NotHereError, run
from tests.support.endpoint import new_table
from trizone import Cluster

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX)]
ITEMS = [{"p": str(number), "v": "x" * 4000} for number in range(200)]


@pytest.fixture
def cluster():
    with Cluster(settings={"throttling": "dynamodb", "burst_seconds": 1}, lazy_partitions=False) as cluster:
        units = {"ReadCapacityUnits": 1000, "WriteCapacityUnits": 200}
        table = new_table("throttled", "p:S", BillingMode="PROVISIONED", ProvisionedThroughput=units)
        cluster.client().create_table(**table)
        yield cluster


def throttles(cluster):
    usages = [usage for node in cluster._services.nodes for usage in node.meters.usages.values()]
    return sum(sum(usage.writes.throttled.values()) for usage in usages)


def stored_despite_throttles(cluster):
    assert throttles(cluster) > 0
    return cluster.client().scan(TableName="throttled", Select="COUNT", ConsistentRead=True)["Count"]


@pytest.mark.parametrize("mode", ["legacy", "standard", "adaptive"])
def test_boto3(cluster, mode):
    table = cluster.resource(config=Config(retries={"mode": mode})).Table("throttled")
    for _ in range(5):  # on a busy machine, one pass may stay below the limit
        for item in ITEMS:
            table.put_item(Item=item)
        if throttles(cluster):
            break
    assert stored_despite_throttles(cluster) == 200


def test_a_batch_writer_leaves_nothing_unprocessed(cluster):
    with cluster.resource().Table("throttled").batch_writer() as writer:
        for item in ITEMS:
            writer.put_item(Item=item)
    assert stored_despite_throttles(cluster) == 200


@pytest.mark.parametrize(
    ("name", "program"), [("lib-dynamodb", "throttled.mjs"), ("pynamodb", "throttled_pynamodb.py")]
)
def test_other_sdks(cluster, name, program):
    client = next(replace(client, program=program) for client in CLIENTS if client.name == name)
    try:
        assert run(client, cluster.endpoint) == ""
    except NotHereError as reason:
        pytest.skip(str(reason))
    assert stored_despite_throttles(cluster) == 200
