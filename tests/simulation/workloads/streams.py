"""A reader of a table's stream, as Lambda or a Kinesis adapter reads it: each shard from its beginning, each record
once, and a child shard only after the end of its parent."""

from random import Random
from typing import Any, NamedTuple

from tests.simulation.workloads.client import Client, Reply
from tests.simulation.workloads.items import name_of, value_of
from trizone.scenario.checkers.history import Value

LIMIT_MAX = 40
_EXPIRED = "ExpiredIteratorException"


class StreamedChange(NamedTuple):
    """A record of a stream."""

    position: int
    event: str
    name: str
    old: Value
    new: Value


class StreamReader:
    """`read`: the records, in the order in which it came. `wrong`: answers that should not be."""

    def __init__(self, client: Client, table: str, random: Random) -> None:
        self.read: list[StreamedChange] = []
        self.wrong: list[str] = []
        self._client = client
        self._table = table
        self._random = random
        self._arn = ""
        self._parents: dict[str, str] = {}  # by shard; empty for a first shard
        self._ended: set[str] = set()
        self._iterators: dict[str, str] = {}
        self._last: dict[str, str] = {}

    @property
    def records(self) -> int:
        """How many it got."""
        return len(self.read)

    async def step(self) -> None:
        """One more page of some shard, or a look at what shards there are."""
        childless = not self._ended <= set(self._parents.values())
        if not self._readable() or self._random.random() < (0.5 if childless else 0.1):
            await self._list_shards()
        else:
            await self._read(self._random.choice(self._readable()))

    async def drain(self, tries: int) -> None:
        """Read every shard up to what it has now."""
        for _ in range(tries):
            before = self.records, len(self._ended)
            await self._list_shards()
            for shard in self._readable():
                await self._read(shard, limit=1000)
            if self._parents and (self.records, len(self._ended)) == before:
                return

    def _readable(self) -> list[str]:
        """The Kinesis Client Library treats a parent that was never listed as expired."""
        unfinished = [shard for shard in self._parents if shard not in self._ended]
        return [shard for shard in unfinished if self._parents[shard] not in unfinished]

    async def _list_shards(self) -> None:
        if not self._arn:
            reply = await self._call("DescribeTable", {"TableName": self._table})
            if reply is None or reply.error:
                return
            self._arn = reply.body["Table"]["LatestStreamArn"]
        reply = await self._call("DescribeStream", {"StreamArn": self._arn})
        if reply is not None and not reply.error:
            for shard in reply.body["StreamDescription"]["Shards"]:
                self._parents[shard["ShardId"]] = shard.get("ParentShardId", "")

    async def _read(self, shard: str, limit: int = 0) -> None:
        if shard not in self._iterators and not await self._find_place(shard):
            return
        iterator = self._iterators[shard]
        limit = limit or self._random.randint(1, LIMIT_MAX)
        reply = await self._call("GetRecords", {"ShardIterator": iterator, "Limit": limit}, _EXPIRED)
        if reply is None or reply.error or self._random.random() < 0.1:
            del self._iterators[shard]  # it goes on behind the last record that it took
        if reply is None or reply.error:
            return
        for record in reply.body["Records"]:
            self._take(shard, record)
        following = reply.body.get("NextShardIterator")
        if following is None:
            self._ended.add(shard)
        elif shard in self._iterators:
            self._iterators[shard] = following

    async def _find_place(self, shard: str) -> bool:
        last = self._last.get(shard)
        place = {"ShardIteratorType": "TRIM_HORIZON"}
        if last is not None:
            place = {"ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "SequenceNumber": last}
        reply = await self._call("GetShardIterator", {"StreamArn": self._arn, "ShardId": shard, **place})
        if reply is None or reply.error:
            return False
        self._iterators[shard] = reply.body["ShardIterator"]
        return True

    def _take(self, shard: str, record: dict[str, Any]) -> None:
        change = record["dynamodb"]
        self._last[shard] = sequence = change["SequenceNumber"]
        position = int(sequence[1:21])
        old, new = value_of(change.get("OldImage")), value_of(change.get("NewImage"))
        found = StreamedChange(position, record["eventName"], name_of(change["Keys"]), old, new)
        self.read.append(found)

    async def _call(self, operation: str, body: dict[str, Any], *allowed: str) -> Reply | None:
        reply = await self._client.call(operation, body)
        if reply is not None and reply.error and reply.error not in allowed:
            self.wrong.append(f"{operation} {body}: {reply.error} {reply.body}")
        return reply
