"""Kinesis destinations through splits, crashes, regions, outages and full disks."""

import asyncio
from collections import defaultdict
from contextlib import contextmanager
from functools import partial
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from tests.simulation.harness.linked_regions import EAST, TABLE, WEST
from tests.simulation.harness.splitting_table import run_splitting
from tests.simulation.identity.world import operator_of
from tests.support.fakes.kinesis import FakeKinesis
from tests.support.mutants.patches import edited, nothing_async, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.cluster import ledger
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.commands import DiscardStreams, _internal_table
from trizone.cluster.consumer.ports import ShardRecords
from trizone.cluster.consumer.progress_table import PURPOSE
from trizone.cluster.features import Feature
from trizone.cluster.net.aws_client import AwsClient
from trizone.router.triggers.kinesis import KinesisHost
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.storage import layout

pytestmark = pytest.mark.extended

ITEMS = range(12)


@contextmanager
def fake_kinesis():
    fake = FakeKinesis(EAST, WEST)
    with patch.object(AwsClient, "send", staticmethod(fake.send)):
        yield fake


@pytest.fixture
def kinesis():
    with fake_kinesis() as fake:
        yield fake


def named(region=EAST):
    return {"StreamArn": f"arn:aws:kinesis:{region}:000000000000:stream/{region}"}


def deliver(table, region=EAST):
    router = table.regions.clusters[region].routers[0]
    router.process.call(router.router.triggers.start)


async def begin(table, *, enable=True):
    for cluster in table.regions.clusters.values():
        cluster.routers[0]._settings = replace(cluster.routers[0]._settings, kinesis_endpoint="http://kinesis")
    await table.create(indexed=False)
    for region in table.regions.clusters:
        deliver(table, region)
    if enable:
        await table.regions.call(EAST, "EnableKinesisStreamingDestination", **named())


async def listed(table, region=EAST):
    return (await table.regions.call(region, "DescribeKinesisStreamingDestination"))["KinesisDataStreamDestinations"]


async def description(table):
    return (await listed(table))[-1].get("DestinationStatusDescription", "")


async def disable(table):
    with patch("tests.simulation.harness.client.TIMEOUT_RANGE_S", (30, 30)):
        await table.regions.call(EAST, "DisableKinesisStreamingDestination", **named())


def upgrading(is_upgrading):
    return patch.object(Topology, "enabled", lambda _, each: not is_upgrading or each < Feature.ENDED_DESTINATIONS)


def versions(kinesis, region=EAST):
    found = defaultdict(list)
    for item in (record["dynamodb"]["NewImage"] for record in kinesis.records[region]):
        found[item["id"]["S"]].append(int(item["n"]["N"]))
    return found


def first_arrivals(kinesis):
    return {name: list(dict.fromkeys(each)) for name, each in versions(kinesis).items()}


def replicas(table, table_id):
    nodes = table.regions.clusters[EAST].nodes
    return [hosted for node in nodes for hosted in node.hosted_all() if hosted.table_id == table_id]


def progress_rows(table):
    id_ = table.regions.topology(EAST).internal_table(PURPOSE).id
    return max(hosted.partition.applied.items for hosted in replicas(table, id_))


@pytest.mark.rotating
def test_changes_arrive_in_order_through_splits_rollovers_and_crashes(kinesis):
    async def story(table):
        regions, cluster = table.regions, table.regions.clusters[EAST]
        await begin(table)
        await table.write(ITEMS)
        kinesis.is_down = True
        await table.write(ITEMS)
        left, _ = await table.split(*table.partitions(), kill=True)
        await table.write(ITEMS)
        await asyncio.sleep(12)
        await table.split(left)
        assert "cannot be reached" in await description(table)
        await cluster.routers[0].crash()
        await regions.start()
        deliver(table)
        kinesis.is_down = False
        await cluster.nodes[0].crash()
        await cluster.auto_admin.crash()
        await table.write(ITEMS)
        assert await until(lambda: first_arrivals(kinesis) == table.written, step=0.05)
        await regions.start()
        assert await description(table) == ""

        topology = regions.topology(EAST)
        (partition,) = topology.partitions_of(topology.internal_table(PURPOSE).id)
        assert _internal_table(topology, "(internal)", partition.id).internal == PURPOSE
        assert _internal_table(topology, "(internal)", 0).internal == ledger.PURPOSE

        await regions.call(EAST, "DeleteTable")
        assert await until(lambda: not progress_rows(table), step=0.05)

    run_splitting(story, EAST, stream_shard_seconds=8)


@pytest.mark.rotating
def test_after_partial_failures_only_the_affected_items_are_repeated_and_end_on_their_newest_change(kinesis):
    async def story(table):
        await begin(table)
        kinesis.is_down = True
        for _ in range(4):
            await table.write(ITEMS)
        refusals = [{"id": {"S": "3"}, "n": {"N": "3"}, "g": {"S": "group-0"}}] * 2
        kinesis.throttles = lambda record: record["dynamodb"]["NewImage"] in refusals and refusals.pop()
        kinesis.is_down = False
        await asyncio.sleep(20)
        assert versions(kinesis) == table.written | {"3": [1, 2, 4, 4, 3, 4]}

    run_splitting(story, EAST)


@pytest.mark.rotating
@pytest.mark.parametrize("bound", ["retention", "space", "never read"])
def test_the_backlog_is_bounded_and_its_loss_is_shown(kinesis, caplog, bound):
    async def story(table):
        router = table.regions.clusters[EAST].routers[0]
        with patch("tests.simulation.harness.splitting_table.STREAM", {"StreamEnabled": False}):
            await begin(table)
        if bound == "never read":
            await router.crash()
            await table.regions.start()
        kinesis.is_down = True
        for _ in range(2):
            await table.write(ITEMS)
        with patch.object(DiskSpace, "_cause", lambda *_: "it is full" if bound == "space" else ""):
            await asyncio.sleep(135 if bound == "space" else 45)
        if bound == "never read":
            assert "kinesis_endpoint" in await description(table)
            deliver(table)
        kinesis.is_down = False
        await table.write(ITEMS)
        assert await until(lambda: all(3 in versions(kinesis)[name] for name in table.written), step=0.05)
        assert not any(2 in each for each in versions(kinesis).values())
        assert "Changes were lost" in await description(table)

    run_splitting(story, EAST, **{} if bound == "space" else {"stream_retention": 20})
    assert any("will not reach Kinesis" in message for message in caplog.messages)


@pytest.mark.rotating
def test_low_space_loses_no_change_that_the_tables_stream_keeps_anyway(kinesis):
    async def story(table):
        await begin(table)
        kinesis.is_down = True
        await table.write(ITEMS)
        await table.split(*table.partitions())
        await table.write(ITEMS)
        with patch.object(DiskSpace, "is_low", True):
            await asyncio.sleep(135)
        kinesis.is_down = False
        assert await until(lambda: all({1, 2} <= set(versions(kinesis)[name]) for name in table.written), step=0.05)

    run_splitting(story, EAST)


@pytest.mark.rotating
@pytest.mark.parametrize("end", ["delivered", "expired", "discarded", "upgrading"])
def test_a_disabled_destination_frees_the_rows_of_active_and_sealed_partitions(kinesis, end):
    async def story(table):
        regions = table.regions
        if end == "expired":
            admin = regions.clusters[EAST].auto_admin
            admin._settings = replace(admin._settings, stream_retention=20)
        with patch("tests.simulation.harness.splitting_table.STREAM", {"StreamEnabled": False}):
            await begin(table)
        id_ = regions.topology(EAST).table_named(TABLE).id
        kinesis.is_down = True
        await table.write(ITEMS)
        await table.split(*table.partitions())
        await table.write(ITEMS)
        await asyncio.sleep(10)
        assert sum(bool(hosted.partition.readers) for hosted in replicas(table, id_)) == 9
        with upgrading(end == "upgrading"):
            await disable(table)
        kinesis.is_down = end != "delivered"
        if end == "discarded":
            await DiscardStreams(TABLE).run(operator_of(regions.clusters[EAST]))
        assert await until(lambda: not any(hosted.partition.readers for hosted in replicas(table, id_)), 60, 0.05)
        last_word = {"delivered": "", "upgrading": "discarded"}.get(end, end)
        assert (await description(table)).rpartition(" ")[2] == last_word
        for hosted in replicas(table, id_):
            assert not list(hosted.store.rows(layout.CHANGE, layout.prefix_end(layout.CHANGE)))
            names = [key for key, _ in hosted.store.rows(layout.META, layout.prefix_end(layout.META))]
            assert not [name for name in names if b"kinesis" in name and b"at seal" not in name]  # those never change
        assert await until(lambda: not progress_rows(table), step=0.05)

    run_splitting(story, EAST)


def test_each_region_has_its_own_destination_which_gets_replicated_changes(kinesis):
    async def story(table):
        await begin(table)
        await table.regions.replicate()
        assert await listed(table, WEST) == []
        await table.regions.call(WEST, "EnableKinesisStreamingDestination", **named(WEST))
        await table.write(ITEMS)
        assert await until(lambda: versions(kinesis) == versions(kinesis, WEST) == table.written, step=0.05)
        assert {record["awsRegion"] for record in kinesis.records[WEST]} == {WEST}

    run_splitting(story, EAST, WEST)


async def check_delivered(table, kinesis, expected):
    """Kinesis returns and gets exactly these versions in order, and nothing is left of the disabled destinations."""

    def ended_streams():
        tables = (record.table for record in table.regions.topology(EAST).tables.values())
        return [each for owner in tables for each in owner.stored_streams if each.disabled]

    kinesis.is_down = False
    await until(lambda: first_arrivals(kinesis) == expected and not ended_streams(), 90, 0.5)
    assert first_arrivals(kinesis) == expected, "Kinesis gets other changes"
    assert not ended_streams(), "a delivered stream stays"


async def disabled_in_an_outage(table, kinesis):
    await table.write(ITEMS)
    await table.split(*table.partitions())
    await table.write(ITEMS)
    await disable(table)
    await table.write(ITEMS)
    (shown,) = await listed(table)
    assert shown["DestinationStatus"] == "DISABLED"
    await table.regions.clusters[EAST].routers[0].crash()
    await table.regions.start()
    deliver(table)
    await check_delivered(table, kinesis, {name: [1, 2] for name in table.written})
    assert await description(table) == ""
    assert await until(lambda: not progress_rows(table), step=0.05)


async def with_empty_pages(table, kinesis, *, is_upgrading):
    """A look at the backlog finds no record at first, as when a trim overtakes the read."""
    read, seen = KinesisHost.read, set()

    async def overtaken(host, shard, position, limit):
        page = await read(host, shard, position, limit)
        if limit == 1 and page.records and not (is_upgrading and shard in seen):
            seen.add(shard)
            return ShardRecords([], position if is_upgrading else page.next)
        return page

    await table.write(ITEMS)
    if is_upgrading:  # only what is delivered during the request arrives
        asyncio.get_running_loop().call_later(1, setattr, kinesis, "is_down", False)
    with patch.object(KinesisHost, "read", overtaken), upgrading(is_upgrading):
        await disable(table)
    await asyncio.sleep(1)
    await check_delivered(table, kinesis, table.written)


async def enabled_again(table, kinesis, *, is_deleted):
    """Kinesis refuses the old changes for longer than the new ones."""
    regions = table.regions
    await table.write(ITEMS)
    if is_deleted:
        with patch("tests.simulation.harness.client.TIMEOUT_RANGE_S", (30, 30)):
            await regions.call(EAST, "DeleteTable")
        await regions.create(EAST)
    else:
        await disable(table)
    await table.write(ITEMS)
    kinesis.is_down, kinesis.throttles = False, lambda record: record["dynamodb"]["NewImage"]["n"] == {"N": "1"}
    await regions.call(EAST, "EnableKinesisStreamingDestination", **named())
    await table.write(ITEMS)
    await asyncio.sleep(5)
    assert [each["DestinationStatus"] for each in await listed(table)] == ["ACTIVE"]
    kinesis.throttles = lambda _: False
    await check_delivered(table, kinesis, {name: [1, 3] for name in table.written})
    assert {record["tableName"] for record in kinesis.records[EAST]} == {TABLE}
    assert not regions.topology(EAST).remains


def in_an_outage(story, **options):
    """Run a story that begins with a table without a stream, whose active destination cannot be reached."""

    async def whole(table):
        with patch("tests.simulation.harness.splitting_table.STREAM", {"StreamEnabled": False}):
            await begin(table)
        kinesis.is_down = True
        await story(table, kinesis, **options)

    with fake_kinesis() as kinesis:
        run_splitting(whole, EAST)


ENDINGS = {
    "disabled": partial(in_an_outage, disabled_in_an_outage),
    "enabled again": partial(in_an_outage, enabled_again, is_deleted=False),
    "deleted and made again": partial(in_an_outage, enabled_again, is_deleted=True),
}
OTHER_CHANGES = "Kinesis gets other changes"
MUTANTS = Mutants()
MUTANTS.add(
    "disabling discards what is undelivered",
    ENDINGS["disabled"],
    OTHER_CHANGES,
    edited("trizone.dynamo.table.KinesisDestination", "ended", "stream=stream)", "stream=None)"),
)
MUTANTS.add(
    "a disabled destination gets later changes",
    ENDINGS["disabled"],
    OTHER_CHANGES,
    edited("trizone.dynamo.table.KinesisDestination", "ended", "stream=stream)", "stream=self.stream)"),
)
MUTANTS.add(
    "a delivered stream stays",
    ENDINGS["disabled"],
    "a delivered stream stays",
    replaced("trizone.router.triggers.kinesis.KinesisHost", "discard_if_delivered", nothing_async),
)
MUTANTS.add(
    "new changes overtake those of the disabled destination",
    ENDINGS["enabled again"],
    OTHER_CHANGES,
    replaced("trizone.router.triggers.kinesis", "must_wait", lambda *_: False),
)
MUTANTS.add(
    "a deletion discards what is undelivered",
    ENDINGS["deleted and made again"],
    OTHER_CHANGES,
    edited("trizone.autoadmin.catalog.remains", "_remains_of", "in destinations if", "in () if"),
)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("name", ENDINGS)
def test_a_destination_that_ends_in_an_outage_gets_exactly_the_earlier_changes(name):
    ENDINGS[name]()


@pytest.mark.rotating
@pytest.mark.parametrize("is_upgrading", [False, True])
def test_disabling_does_not_take_an_empty_page_for_a_delivered_stream(is_upgrading):
    in_an_outage(with_empty_pages, is_upgrading=is_upgrading)


@pytest.mark.rotating
@pytest.mark.parametrize("is_upgrading", [False, True])
def test_disabling_keeps_the_note_of_a_loss_and_holds_up_no_successor(kinesis, is_upgrading):
    async def story(table):
        await begin(table)
        kinesis.is_down = True
        for _ in range(2):
            await table.write(ITEMS)
            await asyncio.sleep(5)
        await asyncio.sleep(40)
        kinesis.is_down = False
        await table.write(ITEMS)
        assert await until(lambda: all(3 in versions(kinesis)[name] for name in table.written), step=0.05)
        async with asyncio.timeout(3):
            with upgrading(is_upgrading):
                await disable(table)
            assert "Changes were lost" in await description(table)
            await table.regions.call(EAST, "EnableKinesisStreamingDestination", **named())
            assert await description(table) == ""
        await table.write(ITEMS)
        assert await until(lambda: all(4 in versions(kinesis)[name] for name in table.written), 5, 0.05)

    run_splitting(story, EAST, stream_retention=20)


class TestMutants(MutantTests):
    mutants = MUTANTS
