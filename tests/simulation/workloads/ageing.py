"""Requests whose outcome depends on the calendar, judged by the true time: expiry, streams and transactions."""

import asyncio
from itertools import count
from random import Random
from typing import Final

from tests.simulation.workloads.client import Client
from tests.support.simulated.machine import true_time

TABLE: Final = "ageing"
ATTRIBUTE: Final = "until"
RETENTION_S: Final = 6.0
PRECISION_S: Final = 0.02
"""A process with a wrong calendar knows the time as exactly as its calls are quick."""
STREAM: Final = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}}


def key_of(name: str) -> dict:
    return {"id": {"S": name}}


class AgeingWorkload:
    """Works on `TABLE`, which has a stream and a time to live. Its transactions also write to `second_table`."""

    def __init__(self, client: Client, random: Random, stream: str, second_table: str) -> None:
        self.violations: list[str] = []
        self.operations = 0
        self.unanswered: list[str] = []
        self._client = client
        self._random = random
        self._stream = stream
        self._second_table = second_table
        self._numbers = count()
        self._expiry: dict[str, int] = {}
        self._written: dict[str, tuple[float, float]] = {}  # when each item's put was sent, and when acknowledged

    async def put(self) -> None:
        """Write an item that lives for seconds or for an hour."""
        name = f"item-{next(self._numbers)}"
        sent = true_time()
        expiry = int(sent + self._random.choice((2, 5, 3600)))
        if await self._call("PutItem", TableName=TABLE, Item=key_of(name) | {ATTRIBUTE: {"N": str(expiry)}}):
            self._expiry[name] = expiry
            self._written[name] = sent, true_time()

    async def check_items(self) -> None:
        """No item is gone before its time."""
        expected = dict(self._expiry)
        if (names := await self._names()) is not None:
            for name in sorted(expected.keys() - names):
                if (early_s := expected[name] - true_time()) > PRECISION_S:
                    self.violations.append(f"{name} has expired {early_s:.2f} s early")

    async def check_stream(self) -> None:
        """Each write's record has its true date, and stays for the retention."""
        expected = dict(self._written)
        if (dates := await self._record_dates()) is None:
            return
        for name, (sent, acknowledged) in expected.items():
            if name in dates and not int(sent - PRECISION_S) <= dates[name] <= acknowledged + PRECISION_S:
                self.violations.append(f"the record of {name} is misdated by {dates[name] - sent:.0f} s")
            elif name not in dates and true_time() < sent + RETENTION_S - PRECISION_S:
                self.violations.append(f"the record of {name} is trimmed early")

    async def transact(self) -> None:
        """A transaction over two partitions succeeds, and its token keeps it from happening twice."""
        name = f"counter-{next(self._numbers)}"
        add = {"Key": key_of(name), "UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}
        updates = [{"Update": {"TableName": table, **add}} for table in (TABLE, self._second_table)]
        for _ in range(2):
            if not await self._call("TransactWriteItems", TransactItems=updates, ClientRequestToken=name):
                return
            await asyncio.sleep(self._random.uniform(0, 1))
        found = await self._call("GetItem", TableName=TABLE, Key=key_of(name), ConsistentRead=True)
        if found and found.get("Item", {}).get("n") != {"N": "1"}:
            self.violations.append(f"a repeated transaction leaves {found}")

    async def overdue(self, moment: float) -> list[str]:
        """Return the items and records that were due at `moment`, and still exist."""
        names = await self._names()
        dates = await self._record_dates()
        if names is None or dates is None:
            return ["a read fails"]
        items = [name for name, expiry in self._expiry.items() if expiry < moment and name in names]
        return items + [f"the record of {name}" for name, date in dates.items() if date + RETENTION_S < moment]

    async def _names(self) -> set[str] | None:
        page = await self._call("Scan", TableName=TABLE, ConsistentRead=True)
        return {item["id"]["S"] for item in page["Items"]} if page else None

    async def _record_dates(self) -> dict[str, float] | None:
        """Return the date of each item's insertion, or None if the stream could not be read."""
        if not (described := await self._call("DescribeStream", StreamArn=self._stream)):
            return None
        records = []
        for shard in described["StreamDescription"]["Shards"]:
            where = {"StreamArn": self._stream, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
            start = await self._call("GetShardIterator", **where)
            if not (page := start and await self._call("GetRecords", ShardIterator=start["ShardIterator"])):
                return None
            records += [each["dynamodb"] for each in page["Records"] if each["eventName"] == "INSERT"]
        return {each["Keys"]["id"]["S"]: each["ApproximateCreationDateTime"] for each in records}

    async def _call(self, operation: str, **body: object) -> dict | None:
        """Return the response, which is never empty, or None. Only a retry or a race with trimming excuses an error."""
        self.operations += 1
        reply = await self._client.call(operation, body)
        if reply is None:
            self.unanswered.append(operation)
        elif not reply.error:
            return {"Succeeded": True, **reply.body}
        elif not reply.doubtful and reply.error != "TrimmedDataAccessException":
            self.violations.append(f"{operation} fails: {reply.body}")
        return None
