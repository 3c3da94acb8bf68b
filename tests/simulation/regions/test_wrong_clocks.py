"""A global table during and after wrong clocks in one region, judged by true time."""

import asyncio

import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.linked_regions import EAST, TABLE, WEST, run
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.samples.regional import tombstones
from tests.support.simulated.machine import START_OF_TIME
from tests.support.waiting import until
from trizone.dynamo.errors import ApiError
from trizone.storagenode.state.regional import AHEAD, _is_ahead, _request_error

HOUR_S = 3600
YEAR_S = 365 * 24 * HOUR_S
RETENTION_S = 20.0
SETTINGS = {"stream_retention": RETENTION_S, "stream_shard_seconds": 6.0}


def true_time():
    return START_OF_TIME + asyncio.get_running_loop().time()


async def begin(regions):
    for cluster in regions.clusters.values():
        for member in cluster.members:
            member.clock.skew = 0.0
    await regions.start()
    await regions.create(EAST, StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"})
    await regions.replicate()


async def shift(members, seconds):
    for member in members:
        member.clock.skew += seconds
    await asyncio.sleep(1.5)


async def put(regions, region, name, value=""):
    await regions.call(region, "PutItem", Item={"id": {"S": name}, "value": {"S": value}})


async def assert_everywhere(regions, name, value):
    await asyncio.sleep(1)
    for region in regions.clusters:
        found = await regions.call(region, "GetItem", Key={"id": {"S": name}}, ConsistentRead=True)
        assert found.get("Item", {}).get("value") == {"S": value}, region


async def records(regions, region):
    """Return the shard and the time of each item's last stream record."""
    call, found = regions.clients[region].call, {}
    stream = {"StreamArn": (await regions.call(region, "DescribeTable"))["Table"]["LatestStreamArn"]}
    for shard in (await call("DescribeStream", stream)).body["StreamDescription"]["Shards"]:
        start = {**stream, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
        page = await call("GetRecords", (await call("GetShardIterator", start)).body)
        for record in (each["dynamodb"] for each in page.body["Records"]):
            found[record["Keys"]["id"]["S"]] = shard["ShardId"], record["ApproximateCreationDateTime"]
    return found


async def split(regions):
    table = regions.topology(EAST).table_named(TABLE).id
    (partition,) = regions.topology(EAST).partitions_of(table)
    await order_split(regions.clusters[EAST], "split", table, partition.id, b"")
    assert await until(lambda: len(regions.topology(EAST).partitions_of(table)) == 2, step=0.05)


async def assert_that_the_later_write_wins(regions):
    east, west = (regions.clusters[region].replicators[0].name for region in (EAST, WEST))
    regions.network.refused |= {(east, west), (west, east)}
    for region in (EAST, WEST):
        await put(regions, region, f"first in {region}", "earlier")
    await asyncio.sleep(2)
    for region, other in ((EAST, WEST), (WEST, EAST)):
        await put(regions, other, f"first in {region}", "later")
    regions.network.mend()
    await asyncio.sleep(2)
    for region in (EAST, WEST):
        await assert_everywhere(regions, f"first in {region}", "later")


def test_one_leaders_wrong_clock_does_not_pause_replication():
    async def story(regions):
        await begin(regions)
        leader = next(node for node in regions.clusters[EAST].nodes if node.leads)
        await shift([leader], 8 * HOUR_S)
        await put(regions, EAST, "during")
        await shift([leader], -8 * HOUR_S)
        await put(regions, EAST, "after", "1")
        await assert_everywhere(regions, "after", "1")
        assert (await records(regions, EAST))["during"][1] < true_time()

    run(story, EAST, WEST)


@pytest.mark.rotating
@pytest.mark.parametrize(("offset_s", "splits"), [(8 * HOUR_S, False), (YEAR_S, True), (-YEAR_S, True)])
def test_a_region_with_wrong_clocks_leaves_no_harm(offset_s, splits):
    async def story(regions):
        await begin(regions)
        for name in ("shared", "deleted"):
            await put(regions, WEST, name)
        await shift(regions.clusters[EAST].members, offset_s)
        await put(regions, EAST, "shared", "east")
        await (split(regions) if splits else asyncio.sleep(1))
        await shift(regions.clusters[EAST].members, -offset_s)
        await assert_everywhere(regions, "shared", "east")

        written = true_time()
        await put(regions, WEST, "shared", "west")
        await regions.call(EAST, "DeleteItem", Key={"id": {"S": "deleted"}})
        await assert_everywhere(regions, "shared", "west")
        await assert_that_the_later_write_wins(regions)
        await asyncio.sleep(written + RETENTION_S - 3 - true_time())
        before = {region: await records(regions, region) for region in regions.clusters}
        for found in before.values():
            assert abs(found["shared"][1] - written) < 2
        await put(regions, EAST, "shared", "last")
        await assert_everywhere(regions, "shared", "last")

        await asyncio.sleep(16)
        for region, cluster in regions.clusters.items():
            found = await records(regions, region)
            assert list(found) == ["shared"], "the other records are trimmed"
            assert found["shared"][0] != before[region]["shared"][0], "the shard has rolled over"
            assert not any(tombstones(each) for node in cluster.nodes for each in node.hosted_all() if each.owns_keys)

    run(story, EAST, WEST, settings=SETTINGS, replicator={"tombstone_seconds": 5.0})


@pytest.mark.rotating
def test_early_expiry_stays_in_its_region_until_the_clocks_are_corrected():
    async def story(regions):
        async def stored(region):
            return (await regions.call(region, "Scan", ConsistentRead=True))["Items"]

        await begin(regions)
        east = regions.clusters[EAST]
        await regions.call(EAST, "UpdateTimeToLive", TimeToLiveSpecification={"Enabled": True, "AttributeName": "ttl"})
        saved = {"id": {"S": "a"}, "value": {"S": "saved"}, "ttl": {"N": str(int(true_time()) + HOUR_S)}}
        await regions.call(WEST, "PutItem", Item=saved)
        await assert_everywhere(regions, "a", "saved")
        (link,) = east.replicators[0].replicator.table_links()
        await shift(east.members, YEAR_S)
        assert await until(lambda: link.to_wire(true_time()).parked, step=0.05)
        await asyncio.sleep(3)
        assert (await stored(EAST), await stored(WEST)) == ([], [saved])

        await shift(east.members, -YEAR_S)
        assert await until(lambda: not link.to_wire(true_time()).parked, step=0.05)
        assert await stored(WEST) == []
        await regions.call(WEST, "PutItem", Item=saved)
        await assert_everywhere(regions, "a", "saved")

    run(story, EAST, WEST, settings={"ttl_sweep_interval": 0.5})


def refusing_the_future(write, table, wall_ms):
    ahead = any(_is_ahead(max(row.stamp, row.clock), wall_ms) for row in write.rows)
    return _request_error(write, table, wall_ms) or (ApiError(AHEAD, "It is ahead") if ahead else None)


MUTANTS = Mutants(lambda _, offset_s: test_a_region_with_wrong_clocks_leaves_no_harm(offset_s, False))
MUTANTS.add(
    "future stamps are refused",
    8 * HOUR_S,
    "in assert_everywhere",
    replaced("trizone.storagenode.state.regional", "_request_error", refusing_the_future),
)
MUTANTS.add(
    "no rewind",
    8 * HOUR_S,
    "in assert_everywhere|- written|records are trimmed|tombstones",
    replaced("trizone.storagenode.upkeep.rewinding.Rewinding", "check", lambda *_: False),
)
MUTANTS.add(
    "shards age by their names",
    8 * HOUR_S,
    "the shard has rolled over",
    replaced("trizone.storagenode.feeds.shard_rollover", "is_future", lambda *_: False),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
