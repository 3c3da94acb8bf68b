"""Follows a stream's open shards and their children, and keeps the newest records."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trizone.console.model.actions import ApiAction, Json
from trizone.console.model.cells import Cells, GridCell, badge, time_text
from trizone.console.model.paging import Send
from trizone.console.model.values import key_text, value_text
from trizone.dynamo.errors import ApiError

RECORDS_KEPT: Final = 100
READ_LIMIT: Final = 1_000
"""While a shard stays busy, the limit is `RECORDS_KEPT`, so that watching it costs little."""
CHANGES_SHOWN: Final = 5


class StreamTail:
    """A shard with more new records than one read returns is resumed at its end, which sets `skipped`."""

    def __init__(self, send: Send, arn: str) -> None:
        self.records: list[Json] = []
        self.skipped = False
        self._send = send
        self._arn = arn
        self._busy: dict[str, bool] = {}
        self._iterators: dict[str, str | None] = {}

    def poll(self) -> None:
        """Read each shard once. Raises ApiError, after which the next poll continues."""
        if not self._iterators or None in self._iterators.values():
            self._open_shards()
        for shard, iterator in self._iterators.items():
            self._iterators[shard] = self._read(shard, iterator)

    def _open_shards(self) -> None:
        shards, known = list(self._shards()), self._iterators
        if known:
            new = [each for each in shards if known.get(each.get("ParentShardId", ""), "") is None]
        else:
            new = [each for each in shards if "EndingSequenceNumber" not in each["SequenceNumberRange"]]
        replaced = {each.get("ParentShardId") for each in new}
        opened = {each["ShardId"]: self._iterator(each["ShardId"], "TRIM_HORIZON") for each in new}
        self._iterators = {shard: at for shard, at in known.items() if shard not in replaced} | opened

    def _shards(self) -> Iterator[Json]:
        request = {"StreamArn": self._arn}
        while True:
            described = self._send(ApiAction("DescribeStream", request))["StreamDescription"]
            yield from described["Shards"]
            if not (last := described.get("LastEvaluatedShardId")):
                return
            request["ExclusiveStartShardId"] = last

    def _iterator(self, shard: str, kind: str) -> str | None:
        request = {"StreamArn": self._arn, "ShardId": shard, "ShardIteratorType": kind}
        return self._send(ApiAction("GetShardIterator", request)).get("ShardIterator")

    def _read(self, shard: str, iterator: str | None) -> str | None:
        if iterator is None:
            return None
        limit = RECORDS_KEPT if self._busy.get(shard) else READ_LIMIT
        try:
            response = self._send(ApiAction("GetRecords", {"ShardIterator": iterator, "Limit": limit}))
        except ApiError as error:
            if error.type not in ("ExpiredIteratorException", "TrimmedDataAccessException"):
                raise
            return self._skip(shard)
        self._busy[shard] = len(response["Records"]) >= RECORDS_KEPT
        following = self._skip(shard) if len(response["Records"]) == limit else response.get("NextShardIterator")
        records = [*reversed(response["Records"]), *self.records]
        self.records = sorted(records, key=lambda each: -each["dynamodb"]["ApproximateCreationDateTime"])[:RECORDS_KEPT]
        return following

    def _skip(self, shard: str) -> str | None:
        self.skipped = True
        return self._iterator(shard, "LATEST")


def record_row(record: Json) -> Cells:
    """A record's key, event, changed attributes and time. The key's action is the event's id."""
    change = record["dynamodb"]
    old, new = change.get("OldImage", {}), change.get("NewImage", {})
    names = [name for name in old | new if name not in change["Keys"] and old.get(name) != new.get(name)]
    images = [image for image in (old, new) if image]
    parts = [
        f"{name}: " + " → ".join(value_text(image[name]) if name in image else "(none)" for image in images)
        for name in names[:CHANGES_SHOWN]
    ]
    return [
        GridCell(key_text(change["Keys"]), "value", action=record["eventID"]),
        badge("expired" if "userIdentity" in record else record["eventName"]),
        GridCell(", ".join([*parts, "…"] if names[CHANGES_SHOWN:] else parts), "value"),
        time_text(change["ApproximateCreationDateTime"]),
    ]
