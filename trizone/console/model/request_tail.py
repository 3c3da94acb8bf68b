"""The latest requests of the routers behind an endpoint, and the totals of each shape of request.

The Requests page polls the routers' feeds through a `RequestTail`. A `RequestRecord` has one *part* for each table that
the request touches. A part's *shape* is its expressions with ? for each value, and its *source* is its table or index.
In a row, a cell with an `action` is a button; here that is the text which a click shows.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import accumulate
from typing import Final

from msgspec.structs import replace

from trizone.cluster.monitoring.request_feed import (
    HIDDEN,
    FeedCursors,
    FeedPage,
    RequestPart,
    RequestRecord,
    units_text,
)
from trizone.console.model.cells import UNKNOWN, Cells, GridCell, escape_invisible, lines, share
from trizone.data_tools.design.costs import Prices
from trizone.toolkit.terminal.text import counted

RECORDS_KEPT: Final = 500
"""A large record counts as several."""
SHAPES_MAX: Final = 500
POLLS_MAX: Final = 16
PARTS_SHOWN: Final = 3
_PRICES: Final = Prices()


@dataclass
class ShapeTotals:
    """The sums of one operation's requests to one table or index, if they differ only in their values."""

    operation: str
    part: RequestPart
    requests: int = 0
    errors: int = 0
    milliseconds: float = 0.0

    def add(self, record: RequestRecord, part: RequestPart) -> None:
        """Count a request with its part of this shape."""
        self.requests += 1
        self.errors += bool(record.error)
        self.milliseconds += record.milliseconds
        self.part.read_units += part.read_units
        self.part.write_units += part.write_units
        self.part.read += part.read
        self.part.returned += part.returned
        self.part.is_scan |= part.is_scan

    @property
    def microdollars(self) -> float:
        """What the units cost on demand, in DynamoDB's Standard class."""
        return self.part.read_units * _PRICES.million_reads + self.part.write_units * _PRICES.million_writes


class RequestTail:
    """Collects polled requests: `records` has the newest first, and `shapes` the most expensive first.

    `fetch` takes the position reached in each router's feed, joined by dots, and returns one router's new requests.
    """

    def __init__(self, fetch: Callable[[str], FeedPage]) -> None:
        self.captures_values = True
        self._fetch = fetch
        self._cursors = FeedCursors()
        self.clear()

    @property
    def polls_due(self) -> int:
        """How many polls to make in one go: one for each known router, or the maximum while none is known.

        Each poll reaches one router by chance, and a router records requests only once it is polled.
        """
        return min(len(self._cursors.by_feed) or POLLS_MAX, POLLS_MAX)

    def clear(self) -> None:
        """Forget the requests so far."""
        self.records: list[RequestRecord] = []
        self.shapes: list[ShapeTotals] = []
        self.missed = False
        self._totals: dict[object, ShapeTotals] = {}

    def poll(self, table: str = "", *, errors: bool = False) -> None:
        """Count the new requests. Keep those that match, so that a busy table does not displace the wanted ones."""
        page = self._fetch(str(self._cursors))
        self._cursors.advance(page)
        self.missed |= page.gap or page.skipped > 0
        self.captures_values = page.captures_values
        for record in page.requests:
            for part in record.parts:
                self._totals_of(record.operation, part).add(record, part)
        self.shapes = sorted(self._totals.values(), key=lambda each: -each.microdollars)
        if new := [each for each in page.requests if each.matches(table or None, errors=errors)]:
            newest = sorted(new + self.records, key=lambda each: -each.time)[:RECORDS_KEPT]
            # Keep the newest records whose weights, which grow with their size, add up to at most the limit.
            self.records = newest[: sum(total <= RECORDS_KEPT for total in accumulate(each.weight for each in newest))]

    def _totals_of(self, operation: str, part: RequestPart) -> ShapeTotals:
        key = operation, part.source, part.shape, part.is_hidden
        if key not in self._totals:
            if len(self._totals) >= SHAPES_MAX:
                return self._totals.setdefault(None, ShapeTotals("All further shapes", RequestPart("")))
            empty = RequestPart(part.table, index=part.index, shape=part.shape, is_hidden=part.is_hidden)
            self._totals[key] = ShapeTotals(operation, empty)
        return self._totals[key]


def request_row(record: RequestRecord) -> Cells:
    """Return the time, operation, keys and expressions, outcome, units and duration."""
    parts, sources = record.parts, ", ".join(each.source for each in record.parts[:PARTS_SHOWN])
    more = f" and {len(parts) - PARTS_SHOWN} more" if len(parts) > PARTS_SHOWN else ""
    outcome = [f"{record.operation} {record.status} {record.error}", record.message, f"request {record.request_id}"]
    details = "\n".join(filter(None, [*outcome, *record.details()]))
    return [
        GridCell(datetime.fromtimestamp(record.time, UTC).time().isoformat("milliseconds"), "muted"),
        lines(GridCell(record.operation or UNKNOWN, action=details), GridCell(sources + more or record.table, "muted")),
        lines(*(cell for part in parts[:PARTS_SHOWN] for cell in _asked(part)), style="widest"),
        lines(
            GridCell(str(record.status), f"badge {'bad' if record.error else 'good'}"),
            GridCell(record.error.removesuffix("Exception"), "bad small"),
            GridCell(f"attempt {record.attempt}" if record.attempt > 1 else "", "warn small"),
            *(GridCell(f"injected: {kind}", "warn small") for kind in record.faults),
        ),
        units_text(sum(each.read_units for each in parts), sum(each.write_units for each in parts)) or UNKNOWN,
        f"{record.milliseconds:.1f}",
    ]


def kept_row(record: RequestRecord) -> Cells:
    """Return the time, operation, user, explanation, outcome and duration of a slow or failed request."""
    _, operation, _, outcome, _, duration = request_row(record)
    attempts = (GridCell(str(each), "muted small") for each in record.nodes[:PARTS_SHOWN])
    return [
        GridCell(f"{datetime.fromtimestamp(record.time, UTC):%m-%d %H:%M:%S}", "muted"),
        operation,
        record.user or UNKNOWN,
        lines(GridCell(str(record.timing)), *attempts, style="widest"),
        outcome,
        duration,
    ]


def shape_row(totals: ShapeTotals, all_shapes: Sequence[ShapeTotals]) -> Cells:
    """Return the operation, shape, requests, mean duration, mean units, price of a million, and share of the cost."""
    part, count = totals.part, totals.requests
    scan = GridCell("full scan" if part.is_scan else "", "badge warn")
    waste = f"returns {part.returned:,} of {counted(part.read, 'item')} read" if part.returned < part.read else ""
    shape = _asked(replace(part, shape=part.shape or "no expression"))
    return [
        lines(GridCell(totals.operation), GridCell(part.source, "muted")),
        lines(*shape, scan, GridCell(waste, "warn small"), style="widest"),
        lines(GridCell(f"{count:,}"), GridCell(f"{totals.errors:,} failed" if totals.errors else "", "bad small")),
        f"{totals.milliseconds / count:.1f}",
        units_text(part.read_units / count, part.write_units / count) or UNKNOWN,
        f"${totals.microdollars / count:,.2f}",
        share(totals.microdollars / (sum(each.microdollars for each in all_shapes) or 1)),
    ]


def _asked(part: RequestPart) -> list[GridCell]:
    """Return the cells that show what a part asked for: its number of items, first key, and expression."""
    if part.is_hidden:
        return [GridCell(HIDDEN, "muted")]
    text = part.expression or part.shape
    key = next((each for each in part.keys[:1] if each not in text), "")  # a Query's expression has its key
    members = GridCell(counted(part.members, "item") if part.members > 1 else "", "muted small")
    key, text = escape_invisible(key), escape_invisible(text)
    return [members, GridCell(key, "code"), GridCell(text, "code muted" if key else "code")]
