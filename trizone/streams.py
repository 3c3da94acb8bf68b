"""Reads all shards of a stream in order, through the DynamoDB Streams API. See docs/using/streams.md."""

from collections.abc import Callable, Iterator
from typing import Any, Final

from trizone.dynamo.triggers.cursor import FINISHED, OLDEST, ShardCursor, ShardInfo

__all__ = ["FINISHED", "StreamReader"]

_READS_PER_LISTING: Final = 20
"""Shards are listed when one has ended, and this often besides: AWS may list the children of a split one by one."""


class StreamReader:
    """Follows a stream across shard splits. It reads parents before children, which keeps each item's changes in order.

    Args:
        send: Called as `send(operation, request)` for DescribeStream, GetShardIterator and GetRecords. It returns the
            API's response as a dictionary.
        arn: The stream's ARN.
        checkpoints: Where to resume: by shard id, the sequence number of the last record that was handled, or
            `FINISHED`. The reader updates it in place, and has it as the attribute `checkpoints`. A shard without an
            entry is read from its oldest record.
    """

    def __init__(
        self, send: Callable[[str, dict[str, Any]], dict[str, Any]], arn: str, checkpoints: dict[str, str] | None = None
    ) -> None:
        self.checkpoints = {} if checkpoints is None else checkpoints
        self._send, self._arn = send, arn
        self._shards: list[ShardInfo] = []
        self._iterators: dict[str, str | None] = {}  # by shard: the iterator for its next page
        self._reads_left = 0  # until the shards are listed again

    def read(self) -> Iterator[tuple[str, dict[str, Any]]]:
        """Yield one page of each shard that is ready, as pairs of shard id and record. Call it again for more.

        A shard is ready once its parent is finished. A record counts as handled once the next is asked for.

        Raises:
            Exception: Whatever `send` raises, except for a shard that has expired. After any error, the next `read`
                goes on from the checkpoints.
        """
        seen: set[str] = set()
        self._reads_left -= 1
        while ready := [shard for shard in self._ready() if shard not in seen]:
            seen.update(ready)
            for shard in ready:
                try:
                    records, next_iterator = self._page(shard)
                except Exception:
                    self._reads_left = 0
                    if shard not in self._ready():  # it has expired since it was listed
                        continue
                    raise
                for record in records:
                    yield shard, record
                    self.checkpoints[shard] = record["dynamodb"]["SequenceNumber"]
                if next_iterator:
                    self._iterators[shard] = next_iterator
                else:
                    self.checkpoints[shard], self._reads_left = FINISHED, 0

    def _ready(self) -> dict[str, str]:
        """Return the shards that may be read now, after listing them again if that is due."""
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
        """Return a shard's next records and the next iterator, which is None at the shard's end.

        The old iterator is forgotten first, so that after an error a new one is made from the checkpoint.
        """
        if not (iterator := self._iterators.pop(shard, None)):
            after = {"SequenceNumber": at} if (at := self.checkpoints.get(shard)) else {}
            iterator = self._iterator(shard, "AFTER_SEQUENCE_NUMBER" if after else "TRIM_HORIZON", **after)
        page = self._send("GetRecords", {"ShardIterator": iterator, "Limit": limit}) if iterator else {}
        return page.get("Records", []), page.get("NextShardIterator")

    def _iterator(self, shard: str, kind: str, **place: str) -> str | None:
        request = {"StreamArn": self._arn, "ShardId": shard, "ShardIteratorType": kind, **place}
        return self._send("GetShardIterator", request).get("ShardIterator")
