"""Follows a stream's open shards and their children, and keeps the newest records.

The console's Stream tab calls `poll` regularly. The base class, `StreamReader`, lists the shards (`_list`), keeps its
position in each (`checkpoints`), and calls `_page` for each shard during `read`.
"""

from typing import Final

from trizone.console.model.actions import ApiAction, Json
from trizone.console.model.cells import Cells, GridCell, badge, time_text
from trizone.console.model.paging import Send
from trizone.console.model.values import key_text, value_text
from trizone.dynamo.errors import ApiError
from trizone.dynamo.triggers.cursor import latest
from trizone.streams import StreamReader

RECORDS_KEPT: Final = 100
READ_LIMIT: Final = 1_000
"""While a shard stays busy, the limit is `RECORDS_KEPT`, so that watching it costs little."""
CHANGES_SHOWN: Final = 5


class StreamTail(StreamReader):
    """A reader that skips records rather than fall behind.

    A shard with more new records than one read returns is resumed at its end, which sets `skipped`.
    """

    def __init__(self, send: Send, arn: str) -> None:
        super().__init__(lambda operation, request: send(ApiAction(operation, request)), arn)
        self.records: list[Json] = []
        self.skipped = False
        self._busy: dict[str, bool] = {}

    def poll(self) -> None:
        """Read each shard once. Raises ApiError, after which the next poll continues."""
        # The first poll starts at the stream's current end.
        self.checkpoints = self.checkpoints or latest(self._list())
        new: list[Json] = []
        try:
            new.extend(record for _, record in self.read())
        finally:
            records = sorted(
                [*new[::-1], *self.records], key=lambda each: -each["dynamodb"]["ApproximateCreationDateTime"]
            )
            self.records = records[:RECORDS_KEPT]

    def _page(self, shard: str, limit: int = 0) -> tuple[list[Json], str | None]:
        """Return a shard's next records and its next iterator. The caller's `limit` is ignored."""
        limit = RECORDS_KEPT if self._busy.get(shard) else READ_LIMIT
        try:
            records, following = super()._page(shard, limit)
        except ApiError as error:
            if error.type not in ("ExpiredIteratorException", "TrimmedDataAccessException"):
                raise
            return [], self._skip(shard)
        self._busy[shard] = len(records) >= RECORDS_KEPT
        return records, self._skip(shard) if len(records) == limit else following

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
        GridCell(key_text(change["Keys"]), "value fitted", action=record["eventID"]),
        # Only deletions by the time to live have a userIdentity.
        badge("expired" if "userIdentity" in record else record["eventName"]),
        GridCell(", ".join([*parts, "…"] if names[CHANGES_SHOWN:] else parts), "value fitted"),
        time_text(change["ApproximateCreationDateTime"]),
    ]
