"""A stream's reader is refused exactly when it has lost a record: with short retentions, stops and splits."""

import asyncio
import logging
from collections import defaultdict
from unittest.mock import patch

import pytest

from tests.simulation.harness.linked_regions import EAST, TABLE
from tests.simulation.harness.splitting_table import run_splitting
from tests.simulation.identity.world import operator_of
from tests.support.simulated.machine import true_time
from tests.support.waiting import until
from trizone.cluster.clients.commands import DiscardStreams
from trizone.storagenode.feeds import stream_trimming
from trizone.storagenode.state.commands.indexes import encode_read

RETENTION_S = 4.0
SKEW_S = 1.0
"""How far the clocks of a simulated region's machines differ. After a stop, the agreed time may follow another one."""
TRIMMED, NOT_FOUND = "TrimmedDataAccessException", "ResourceNotFoundException"


class WatchedStream:
    """Writes, and notes every record at once. `records` has each shard's sequence numbers."""

    def __init__(self, table):
        self.table = table
        self.records = defaultdict(list)
        self.written_at = {}
        self._items = 0

    async def create(self):
        await self.table.create(indexed=False)
        self.arn = (await self.call("DescribeTable", TableName=TABLE)).body["Table"]["LatestStreamArn"]
        await self.write(1)
        return self

    async def call(self, operation, **body):
        while (reply := await self.table.regions.clients[EAST].call(operation, body)) is None:
            pass
        return reply

    async def shards(self):
        described = (await self.call("DescribeStream", StreamArn=self.arn)).body["StreamDescription"]
        return {each["ShardId"]: each["SequenceNumberRange"] for each in described["Shards"]}

    async def iterator(self, shard, kind, **place):
        return await self.call("GetShardIterator", StreamArn=self.arn, ShardId=shard, ShardIteratorType=kind, **place)

    async def kept(self, shard):
        start = await self.iterator(shard, "TRIM_HORIZON")
        return [] if start.error else numbers_in(await self.call("GetRecords", **start.body))

    async def write(self, count):
        """Write new items in one batch, and return the shards that have their records."""
        names = range(self._items, self._items + count)
        self._items += count
        began = true_time()
        puts = [{"PutRequest": {"Item": {"id": {"S": str(name)}}}} for name in names]
        assert not (await self.call("BatchWriteItem", RequestItems={TABLE: puts})).body["UnprocessedItems"]
        new = [(shard, each) for shard in await self.shards() for each in await self.kept(shard)]
        new = [place for place in new if place not in self.written_at]
        assert len(new) == count
        for shard, number in new:
            self.records[shard].append(number)
            self.written_at[shard, number] = began
        return {shard for shard, _ in new}

    async def write_unchanged(self, count):
        for _ in range(count):
            await self.call("PutItem", TableName=TABLE, Item={"id": {"S": "0"}})

    async def let_expire(self):
        await asyncio.sleep(RETENTION_S + 1)
        assert [await self.kept(shard) for shard in self.records] == [[]] * len(self.records)

    async def stop(self, seconds):
        for node in self.table.regions.clusters[EAST].nodes:
            await node.crash(power_lost=self.table.random.random() < 0.5)
        await asyncio.sleep(seconds)
        await self.table.regions.start()

    async def disable(self):
        await self.call("UpdateTable", TableName=TABLE, StreamSpecification={"StreamEnabled": False})


def numbers_in(page):
    return [each["dynamodb"]["SequenceNumber"] for each in page.body.get("Records", ())]


class ShardReader:
    """Reads one shard from its start. Like AWS's consumers, it takes "trimmed" and "not found" for the shard's end."""

    def __init__(self, stream, shard, start):
        self.stream, self.shard, self.checkpoint = stream, shard, start
        self.is_done = False
        self._iterator = None

    async def read(self, limit, *, restarts):
        """Read a page and judge it. Returns the error, or the sequence numbers."""
        stream, shard = self.stream, self.shard
        unread = [each for each in stream.records[shard] if each > self.checkpoint]
        reply = self._iterator
        if restarts or reply is None:
            start = await stream.iterator(shard, "AFTER_SEQUENCE_NUMBER", SequenceNumber=self.checkpoint)
            reply = start if start.error else start.body
        if isinstance(reply, dict):
            reply = await stream.call("GetRecords", **reply, Limit=limit)
        if reply.error:
            self.is_done = True
            assert reply.error in (TRIMMED, NOT_FOUND)
            if unread:
                age_s = true_time() - stream.written_at[shard, unread[0]]
                assert age_s > RETENTION_S - SKEW_S, "an unread record is young"
                assert unread[0] not in await stream.kept(shard), "the unread records are all kept"
            else:
                assert shard not in await stream.shards(), "the reader has missed nothing, and its shard exists"
            return reply.error
        assert numbers_in(reply) == unread[:limit], "the reader has lost a record without an error"
        self.checkpoint = (self.checkpoint, *unread[:limit])[-1]
        self._iterator = {"ShardIterator": reply.body.get("NextShardIterator")}
        self.is_done = "NextShardIterator" not in reply.body
        return numbers_in(reply)


async def reader_of(stream):
    ((shard, numbers),) = (await stream.shards()).items()
    return ShardReader(stream, shard, numbers["StartingSequenceNumber"])


def run_stream(story, *, seed=1, shard_s=14_400.0):
    async def whole(table):
        await story(await WatchedStream(table).create())

    with patch.object(stream_trimming, "SEARCH_STEP_ENTRIES", 3):
        run_splitting(whole, EAST, seed=seed, stream_retention=RETENTION_S, stream_shard_seconds=shard_s)


@pytest.mark.parametrize("is_disabled", [False, True])
def test_only_a_reader_that_has_lost_a_record_is_refused(is_disabled):
    async def story(stream):
        await stream.write(3)  # one entry
        readers = {(count, restarts): await reader_of(stream) for count in (1, 3, 4) for restarts in (False, True)}
        for (count, _), reader in readers.items():
            await reader.read(count, restarts=True)
        await stream.write_unchanged(10)
        if is_disabled:
            await stream.disable()
        await stream.let_expire()
        if not is_disabled:
            await stream.write_unchanged(2)
            await stream.let_expire()
            await stream.write(1)
        (shard,) = stream.records
        for (count, restarts), reader in readers.items():
            expected = stream.records[shard][4:] if count == 4 else TRIMMED
            assert await reader.read(10, restarts=restarts) == expected, (count, restarts)

    run_stream(story)


@pytest.mark.parametrize("more", [0, 3])
def test_a_reader_that_resumes_at_its_checkpoint_is_refused_only_if_it_has_lost_a_record(more):
    async def story(stream):
        reader = await reader_of(stream)
        if more:
            await stream.write(more)  # one entry
        await stream.write_unchanged(4)
        await stream.let_expire()
        await stream.write(1)
        *earlier, last_expired, fresh = stream.records[reader.shard]
        for number in (reader.checkpoint, *earlier):
            assert (await stream.iterator(reader.shard, "AT_SEQUENCE_NUMBER", SequenceNumber=number)).error == TRIMMED
        start = await stream.iterator(reader.shard, "AT_SEQUENCE_NUMBER", SequenceNumber=last_expired)
        assert not start.error
        assert numbers_in(await stream.call("GetRecords", **start.body)) == [fresh]

    run_stream(story)


def test_a_trim_from_before_the_upgrade_refuses_every_reader_that_may_have_lost_a_record():
    async def story(stream):
        behind, abreast = await reader_of(stream), await reader_of(stream)
        await stream.let_expire()
        with patch.object(stream_trimming, "encode_read", lambda positions, *_: encode_read(positions)):
            behind.checkpoint = stream.records[behind.shard][-1]
            await stream.write(1)
            await stream.let_expire()
            assert await behind.read(10, restarts=True) == TRIMMED
        await stream.write_unchanged(1)
        await stream.let_expire()
        assert await behind.read(10, restarts=True) == TRIMMED
        await stream.write(1)
        await stream.let_expire()
        abreast.checkpoint = stream.records[abreast.shard][-1]
        assert await abreast.read(10, restarts=True) == []

    run_stream(story)


@pytest.mark.parametrize("first_record", ["put", "expiry"])
def test_an_overdue_shard_closes_before_its_next_record(first_record):
    async def story(stream):
        if first_record == "expiry":
            wanted = {"Enabled": True, "AttributeName": "until"}
            await stream.call("UpdateTimeToLive", TableName=TABLE, TimeToLiveSpecification=wanted)
            item = {"id": {"S": "brief"}, "until": {"N": str(int(true_time()) + 20)}}
            await stream.call("PutItem", TableName=TABLE, Item=item)
        (old,) = await stream.shards()
        await stream.stop(41)
        if first_record == "put":
            await stream.call("PutItem", TableName=TABLE, Item={"id": {"S": "new"}})
        await asyncio.sleep(2.5)  # the first regular check comes after 10 s
        assert [len(await stream.kept(shard)) for shard in await stream.shards() if shard != old] == [1]

    run_stream(story, shard_s=40.0)


def test_a_table_drops_what_it_knows_of_a_discarded_stream():
    async def story(stream):
        await stream.let_expire()
        replicas = [each for node in stream.table.regions.clusters[EAST].nodes for each in node.hosted_of(TABLE)]
        name = b"expired " + stream.arn.rpartition("/")[2].encode()
        await stream.disable()
        assert await until(lambda: not any(each.partition.readers for each in replicas), 10)
        assert all(each.store.meta(name) for each in replicas)
        await DiscardStreams(TABLE, 0.0).run(operator_of(stream.table.regions.clusters[EAST]))
        assert await until(lambda: not any(each.store.meta(name) for each in replicas), 10)

    run_stream(story)


@pytest.mark.parametrize(("shard_s", "lines"), [(RETENTION_S, 0), (RETENTION_S + 1, 3)])
def test_each_node_logs_a_retention_below_the_lifetime_of_shards(caplog, shard_s, lines):
    async def story(_):
        assert caplog.text.count("is below stream_shard_seconds") == lines

    with caplog.at_level(logging.INFO, "trizone.storagenode.feeds.shard_rollover"):
        run_stream(story, shard_s=shard_s)


async def wander(stream):
    """Mix writes, quiet times, stops and splits. Each shard gets an eager reader and two that dawdle."""
    random, readers, listed = stream.table.random, [], set()
    steps = {
        lambda: stream.write(random.choice((1, 1, 4))): 8,
        lambda: stream.write_unchanged(random.choice((1, 8))): 5,
        lambda: asyncio.sleep(random.uniform(0.2, 1.6 * RETENTION_S)): 6,
        lambda: stream.stop(random.uniform(0, 3 * RETENTION_S)): 1,
        lambda: stream.table.split(random.choice(stream.table.partitions()), kill=random.random() < 0.3): 1,
    }
    ending = [stream.disable, stream.let_expire] if random.random() < 0.3 else []
    for step in [*random.choices(list(steps), list(steps.values()), k=20), *ending]:
        if step not in ending:
            for shard, numbers in (await stream.shards()).items():
                if shard not in listed:
                    listed.add(shard)
                    start = numbers["StartingSequenceNumber"]
                    readers += [(ShardReader(stream, shard, start), share) for share in (1, 0.5, 0.2)]
        await step()
        for reader, share in readers:
            if not reader.is_done and random.random() < share:
                await reader.read(100 if share == 1 else random.choice((1, 2, 100)), restarts=random.random() < 0.5)


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(1, marks=pytest.mark.rotating),
        *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 11)),
        *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(11, 201)),
    ],
)
def test_no_reader_misses_a_kept_record_or_loses_one_silently(seed):
    run_stream(wander, seed=seed, shard_s=(2.0, 9.0, 14_400.0)[seed % 3])
