"""The latest requests of the routers behind an endpoint, as `trizone requests` shows them."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Final

from trizone.cluster.monitoring.request_feed import FeedCursors, FeedPage, RequestRecord
from trizone.console.model.cells import UNKNOWN, Cells, GridCell

RECORDS_KEPT: Final = 500
TEXT_LENGTH_MAX: Final = 300


class RequestTail:
    """`records` are newest first. `fetch` takes the cursors, joined by dots. `missed`: some were not seen."""

    def __init__(self, fetch: Callable[[str], FeedPage]) -> None:
        self.records: list[RequestRecord] = []
        self.missed = False
        self._fetch = fetch
        self._cursors = FeedCursors()

    def poll(self, table: str = "", *, errors: bool = False) -> None:
        """Add the new requests that match, so that a busy table does not displace the wanted ones."""
        page = self._fetch(str(self._cursors))
        self._cursors.advance(page)
        self.missed |= page.gap or page.skipped > 0
        if new := [each for each in page.requests if each.matches(table or None, errors=errors)]:
            self.records = sorted(new + self.records, key=lambda each: -each.time)[:RECORDS_KEPT]


def request_row(record: RequestRecord) -> Cells:
    """Time, operation, table, status, error and duration. The error is a button whose action is its message."""
    return [
        GridCell(datetime.fromtimestamp(record.time, UTC).time().isoformat("milliseconds"), "muted"),
        record.operation[:TEXT_LENGTH_MAX] or UNKNOWN,
        GridCell(record.table[:TEXT_LENGTH_MAX] or UNKNOWN, "wrapped short"),
        GridCell(str(record.status), f"badge {'bad' if record.error else 'good'}"),
        GridCell(record.error, action=record.message),
        f"{record.milliseconds:.1f}",
    ]
