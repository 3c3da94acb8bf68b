"""`StreamReader` follows a stream's shards through the DynamoDB Streams API. See docs/using/streams.md."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Final

from trizone.dynamo.triggers.cursor import FINISHED, OLDEST, ShardCursor, ShardInfo

__all__ = ["FINISHED", "StreamReader"]

_READS_PER_LISTING: Final = 20
"""Shards are listed when one has ended, and this often besides: AWS may list the children of a split one by one."""


class StreamReader:
    """Reads parents before their children, which keeps each item's changes in order.

    `send(operation, request)` returns the API's response. The reader updates `checkpoints` in place: by shard, the
    sequence number of the last record that was handled, or `FINISHED`.
    """

    def __init__(
        self, send: Callable[[str, dict[str, Any]], dict[str, Any]], arn: str, checkpoints: dict[str, str] | None = None
    ) -> None:
        self.checkpoints = {} if checkpoints is None else checkpoints
        self._send, self._arn = send, arn
        self._shards: list[ShardInfo] = []
        self._iterators: dict[str, str | None] = {}
        self._reads_left = 0

    def read(self) -> Iterator[tuple[str, dict[str, Any]]]:
        """One page of each shard that is ready, as pairs of shard id and record.

        A record counts as handled once the next is asked for. After any error, `read` goes on from the checkpoints.
        """
        seen: set[str] = set()
        self._reads_left -= 1
        while ready := [shard for shard in self._ready() if shard not in seen]:
            seen.update(ready)
            for shard in ready:
                try:
                    records, following = self._page(shard)
                except Exception:
                    self._reads_left = 0
                    if shard not in self._ready():  # it has expired since it was listed
                        continue
                    raise
                for record in records:
                    yield shard, record
                    self.checkpoints[shard] = record["dynamodb"]["SequenceNumber"]
                if following:
                    self._iterators[shard] = following
                else:
                    self.checkpoints[shard], self._reads_left = FINISHED, 0

    def _ready(self) -> dict[str, str]:
        if is_due := self._reads_left <= 0:
            self._shards = self._list()
        cursor = ShardCursor(
            {each.id: self.checkpoints[each.id] for each in self._shards if each.id in self.checkpoints}
        )
        cursor.update(self._shards)
        if is_due:
            self._reads_left = 1 if cursor.lacks_children else _READS_PER_LISTING
        return cursor.ready()

    def _list(self) -> list[ShardInfo]:
        shards, request = [], {"StreamArn": self._arn}
        while True:
            page = self._send("DescribeStream", request)["StreamDescription"]
            for each in page["Shards"]:
                head = FINISHED if "EndingSequenceNumber" in each["SequenceNumberRange"] else OLDEST
                shards.append(ShardInfo(each["ShardId"], each.get("ParentShardId", ""), head))
            if not (last := page.get("LastEvaluatedShardId")):
                return shards
            request = {**request, "ExclusiveStartShardId": last}

    def _page(self, shard: str, limit: int = 1_000) -> tuple[list[dict[str, Any]], str | None]:
        """The records and the next iterator. The old iterator is forgotten, so that an error leaves none behind."""
        if not (iterator := self._iterators.pop(shard, None)):
            after = {"SequenceNumber": at} if (at := self.checkpoints.get(shard)) else {}
            iterator = self._iterator(shard, "AFTER_SEQUENCE_NUMBER" if after else "TRIM_HORIZON", **after)
        page = self._send("GetRecords", {"ShardIterator": iterator, "Limit": limit}) if iterator else {}
        return page.get("Records", []), page.get("NextShardIterator")

    def _iterator(self, shard: str, kind: str, **place: str) -> str | None:
        request = {"StreamArn": self._arn, "ShardId": shard, "ShardIteratorType": kind, **place}
        return self._send("GetShardIterator", request).get("ShardIterator")
