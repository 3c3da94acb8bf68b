"""A whole cluster adapts to its load in virtual time: splits by heat and CPU, and auto scaling."""

import asyncio
from collections import Counter
from functools import partial
from itertools import count, cycle, islice

import orjson
import pytest
from msgspec.structs import replace

from tests.simulation.harness import cluster as simulated
from tests.support.endpoint import new_table
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.api.http.messages import HttpRequest
from trizone.cluster.catalog.splits import split_summary
from trizone.cluster.runtime.cpu import CpuUse
from trizone.dynamo.keys import partition_hash

RATE = 10


def keys():
    """Nine in ten are hot. Their hashes lie in the first sixteenth, so halving ranges would not separate them."""
    candidates = (f"hot-{number}" for number in count())
    hot = cycle(islice((key for key in candidates if partition_hash("S", key)[0] < 16), 20))
    return (next(hot) if number % 10 else f"cold-{number}" for number in count())


async def call(cluster, operation, service="DynamoDB_20120810", **body):
    request = HttpRequest(b"POST", b"/", {b"x-amz-target": f"{service}.{operation}".encode()}, orjson.dumps(body))
    return (await cluster.routers[0].request(request)).status


async def write(cluster, source, seconds):
    """The statuses of the puts."""
    puts = []
    for key in islice(source, seconds * RATE):
        puts.append(asyncio.create_task(call(cluster, "PutItem", TableName="orders", Item={"p": {"S": key}})))
        await asyncio.sleep(1 / RATE)
    return set(await asyncio.gather(*puts))


def run(story, write_units, **settings):
    async def whole():
        cluster = simulated.SimulatedCluster(1, small_stores=True, routers=1)
        cluster.auto_admin._settings = replace(cluster.auto_admin._settings, **settings)
        cluster.start()
        try:
            assert await until(lambda: len(cluster.auto_admin.service.topology.nodes) == 3, 30)
            assert await until(lambda: cluster.routers[0].ready, 30)
            units = {"ReadCapacityUnits": 1, "WriteCapacityUnits": write_units}
            table = new_table("orders", "p:S", BillingMode="PROVISIONED", ProvisionedThroughput=units)
            assert await call(cluster, "CreateTable", **table) == 200
            await story(cluster)
        finally:
            await cluster.close()
        assert cluster.failures == []

    run_virtual(whole())


@pytest.mark.slow
@pytest.mark.parametrize(("cause", "throttling"), [("heat", "dynamodb"), ("cpu", "off")])
def test_twenty_hot_keys_of_one_partition_are_spread_over_two_leaders(cause, throttling, monkeypatch):
    uses = iter([CpuUse(0.9, 0.1), CpuUse(0.2, 0.8), CpuUse(0.2, 0.8)])  # the first node leads the first partition
    seams = simulated.Seams
    monkeypatch.setattr(simulated, "Seams", lambda **parts: seams(**parts, cpu=partial(CpuUse, *next(uses))))

    async def story(cluster):
        source = keys()
        assert await write(cluster, source, 75) == ({200, 400} if cause == "heat" else {200})
        topology = cluster.auto_admin.service.topology
        assert split_summary(topology).counts == {cause: 1}
        shares = Counter(topology.partition_for(1, partition_hash("S", key)).id for key in islice(source, 1_000))
        assert max(shares.values()) <= 600
        hottest = dict(shares.most_common(2))

        def leads_one(node):
            return any(hosted.serving and hosted.partition_id in hottest for hosted in node.hosted_all())

        assert await until(lambda: sum(map(leads_one, cluster.nodes)) == 2, 15)

    run(story, 100, throttling=throttling, partition_write_units=8, partitions_per_provisioned_table=2)


@pytest.mark.slow
def test_auto_scaling_ends_the_throttling():
    target = {
        "service": "AnyScaleFrontendService",
        "ServiceNamespace": "dynamodb",
        "ResourceId": "table/orders",
        "ScalableDimension": "dynamodb:table:WriteCapacityUnits",
    }
    metric = {"PredefinedMetricType": "DynamoDBWriteCapacityUtilization"}
    policy = {"TargetTrackingScalingPolicyConfiguration": {"TargetValue": 50, "PredefinedMetricSpecification": metric}}
    policy["PolicyType"] = "TargetTrackingScaling"

    async def story(cluster):
        assert await call(cluster, "RegisterScalableTarget", **target, MinCapacity=1, MaxCapacity=50) == 200
        assert await call(cluster, "PutScalingPolicy", **target, PolicyName="p", **policy) == 200
        assert await write(cluster, keys(), 125) == {200, 400}
        assert cluster.auto_admin.service.topology.table(1).throughput.write == pytest.approx(14, abs=1)
        assert await write(cluster, keys(), 5) == {200}

    run(story, 7, throttling="dynamodb")
