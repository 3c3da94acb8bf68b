"""An error outside applying fails only its request, feed or job, which skips nothing and resumes by itself."""

import asyncio

import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.linked_regions import EAST, WEST
from tests.simulation.harness.splitting_table import run_splitting
from tests.simulation.unforeseen.planted import BAD, POISON, always, item, planted, run_planted
from tests.support.unforeseen import expecting_errors
from tests.support.waiting import until
from trizone.storagenode.feeds import block_fill
from trizone.storagenode.feeds.archive_feed import ArchiveFeed
from trizone.storagenode.feeds.index_feed import IndexFeed
from trizone.storagenode.feeds.propagation import IndexSender
from trizone.storagenode.feeds.region_feed import RegionFeed
from trizone.storagenode.feeds.shard_rollover import ShardRollover
from trizone.storagenode.feeds.stream_trimming import StreamTrimming
from trizone.storagenode.replicas import errors
from trizone.storagenode.splits import children
from trizone.storagenode.splits.cuts import CutSearch
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.state.writes import pipeline
from trizone.storagenode.storage.range_copy import RangeCopy
from trizone.storagenode.upkeep.checkpointing import Checkpointing
from trizone.storagenode.upkeep.compactor import Compactor
from trizone.storagenode.upkeep.rewinding import Rewinding
from trizone.storagenode.upkeep.scrub import Scrub

pytestmark = pytest.mark.extended

KEY = {"id": {"S": POISON}}


def test_a_write_that_fails_half_decided_leaves_no_trace(monkeypatch):
    monkeypatch.setattr(errors, "SHOWN_S", 3.0)

    async def story(bed):
        epoch = bed.replicas()[0].replica.epoch
        bed.plant(pipeline, "encode_write")  # by then the item is among the changes in flight
        await bed.fails("unforeseen error", "PutItem", Item=item(POISON))
        await bed.shows("writes")
        await bed.put("later")
        bed.mend()
        await bed.call("PutItem", Item=item(POISON), ConditionExpression="attribute_not_exists(id)")
        await bed.others_work(4)
        assert (bed.incidents(), bed.replicas()[0].replica.epoch) == ([], epoch)

    run_planted(story)


def test_a_read_fails_alone():
    async def story(bed):
        bed.plant(PartitionMachine, "get", always)
        await bed.fails("unforeseen error", "GetItem", Key=KEY)
        await bed.shows("reads")
        assert (await bed.promptly("Scan", ConsistentRead=True)).body["Items"] == [item("first")]

    run_planted(story)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("owner", "name", "work"),
    [
        (IndexSender, "__init__", "index feed"),
        (IndexSender, "fill_step", "index feed"),
        (IndexFeed, "change", "index feed"),
        (IndexFeed, "taken", "index feed"),
        (block_fill.BlockFill, "_read", "backfill"),
    ],
)
def test_an_index_gets_every_item_once_its_feed_works_again(owner, name, work, monkeypatch):
    if work == "backfill":
        monkeypatch.setattr(block_fill, "ITEMS_MIN", 1)

    async def story(bed):
        bed.plant(owner, name, always)
        await bed.add_index()
        await bed.others_work(1)
        await bed.put("second")
        await bed.shows(work)
        await bed.others_work(1)
        await bed.put("third")
        bed.mend()
        await bed.comes_to_hold({"first", "second", "third"}, IndexName="kinds")

    run_planted(story)


def test_a_failing_region_feed_leaves_the_index_current_and_catches_up():
    async def story(table):
        await table.create()
        await table.regions.replicate()
        with planted(RegionFeed, "take", always):
            await table.write(range(3))
            await table.check_index()
            assert await table.versions(WEST) == []
        await table.arrived(WEST)
        for cluster in table.regions.clusters.values():
            cluster.failures[:] = [each for each in cluster.failures if "PlantedError" not in each]

    with expecting_errors() as found:
        run_splitting(story, EAST, WEST)
    assert found


@pytest.mark.rotating
@pytest.mark.parametrize("name", ["read", "send"])
def test_the_archive_gets_every_change_once_its_feed_works_again(name):
    async def story(bed):
        await bed.call("UpdateContinuousBackups", PointInTimeRecoverySpecification={"PointInTimeRecoveryEnabled": True})
        await asyncio.sleep(5)
        bed.plant(ArchiveFeed, name, always)
        await bed.put("second")
        await bed.shows("archive feed")
        await bed.others_work()
        bed.mend()
        await asyncio.sleep(20)
        await bed.call(
            "RestoreTableToPointInTime", SourceTableName=BAD, TargetTableName="copy", UseLatestRestorableTime=True
        )
        await bed.comes_to_hold({"first", "second"}, "copy")

    run_planted(story)


def test_an_item_whose_expiry_fails_half_decided_stays_until_that_works():
    async def story(bed):
        await bed.put(POISON, until={"N": str(int(bed.cluster.nodes[0].clock.wall()) - 100)})
        bed.plant(commands, "encode_write", always)
        await bed.call("UpdateTimeToLive", TimeToLiveSpecification={"Enabled": True, "AttributeName": "until"})
        await bed.shows("expiry")
        await bed.others_work()
        assert await bed.ids() == {"first", POISON}
        bed.mend()
        await bed.comes_to_hold({"first"})

    run_planted(story)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(("owner", "name"), [(CutSearch, "step"), (RangeCopy, "step"), (children, "birth_batch")])
def test_a_failing_split_is_repeated(owner, name):
    async def story(bed):
        bed.plant(owner, name, always)
        parent = bed.replicas()[0]
        await order_split(bed.cluster, "job", parent.table_id, parent.partition_id, b"")
        await bed.shows("split")
        await bed.others_work()
        bed.mend()
        assert await until(lambda: sum(each.owns_keys for each in bed.replicas()) == 2, 30)
        assert await bed.ids() == {"first"}

    run_planted(story)


@pytest.mark.rotating
def test_no_periodic_job_ends_a_node(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.upkeep.compactor.SPARSE_BYTES", 0)

    async def story(bed):
        await bed.call("UpdateTable", StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"})
        bad = bed.replicas()
        jobs = {
            ShardRollover: "_check",
            Scrub: "check",
            Rewinding: "check",
            Checkpointing: "_check",
            Compactor: "_tend",
        }
        await bed.put("second")
        for owner, name in jobs.items():
            bed.plant(owner, name, lambda _, hosted, *__: hosted in bad)
        bed.plant(StreamTrimming, "expire", always)
        await bed.others_work(11)
        assert {each.work for each in bed.incidents()} == {
            "stream upkeep",
            "scrub",
            "clock upkeep",
            "checkpoints",
            "snapshots",
        }
        assert await bed.ids() == {"first", "second"}

    run_planted(story, scrub_interval=4.0, stream_shard_seconds=4.0, stream_retention=10.0)
