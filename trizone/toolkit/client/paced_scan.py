"""Keeps requests within a limit on capacity units. `table copy` and `table backfill` scan with `paced_pages`."""

import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, Final

from trizone.dynamo.capacity import READ_UNIT_SIZE
from trizone.dynamo.errors import ApiError
from trizone.toolkit.client.dynamo_client import THROTTLED, DynamoClient
from trizone.toolkit.client.endpoint_client import PAGE_ITEMS_MAX, page_units, rough_size

BURST_S: Final = 0.1
"""How many seconds' worth of units a bucket can save: enough to make up for late wake-ups."""
CUT_INTERVAL_S: Final = 1.0
"""The least time between two cuts of the rate. Concurrent requests are throttled together, and count once."""
RECOVERY: Final = 1.05
"""The growth of the rate in a second. It takes 14 s to undo a cut."""
PAGE_S: Final = 2.0
"""How long a page should take to process. Items that wait longer for their write meet more conflicts."""
_PAGE_GROWTH_MAX: Final = 4
_SLOW_PAGE_ITEMS_MIN: Final = 10.0
"""Slow processing does not shrink a page below this."""


def paced_pages(
    client: DynamoClient, request: dict[str, Any], bucket: SharedBucket | None, items_max: int = PAGE_ITEMS_MAX
) -> Iterator[dict[str, Any]]:
    """Yield the pages of a consistent Scan, taking their read units from `bucket`, or without a limit if it is None.

    `request` has the TableName, and may have Segment, TotalSegments and ExclusiveStartKey. The first page has one item.
    Later pages grow until one costs the segment's share of a second's units, or takes the caller `PAGE_S` to process.
    """
    request = request | {"ConsistentRead": True, "ReturnConsumedCapacity": "TOTAL", "Limit": 1 if bucket else items_max}
    if bucket is None:
        yield from client.pages("Scan", "Key", request)
        return

    def pace_retry(error: ApiError) -> None:
        bucket.retry(expected_units, error)

    expected_units = 1.0
    bucket.take(expected_units)
    for page in client.pages("Scan", "Key", request, pace_retry):
        units = page_units(page)
        items = page["Items"]
        began = bucket.now()
        bucket.settle(units - expected_units)
        yield page
        if items:
            size = sum(map(rough_size, items))
            share = bucket.rate / request.get("TotalSegments", 1)
            request["Limit"] = min(items_max, page_limit(len(items), size, bucket.now() - began, share))
            expected_units = units
        if page.get("LastEvaluatedKey"):
            bucket.take(expected_units)


def page_limit(items: int, size: int, seconds: float, units: float) -> int:
    """Return the Limit for a page of about `units`, given that `items` of `size` bytes took `seconds` to process."""
    affordable = items * max(1.0, units) * READ_UNIT_SIZE / max(size, 1)
    timely = max(_SLOW_PAGE_ITEMS_MIN, items * PAGE_S / max(seconds, 0.001))
    return max(1, int(min(affordable, timely, _PAGE_GROWTH_MAX * items)))


class UnitBucket:
    """A token bucket that admits a request while it has no debt. Throttling halves its rate."""

    def __init__(self, limit: float, now: float) -> None:
        self.limit = limit
        self.rate = limit
        self._balance = 0.0
        self._filled_at = now
        self._cut_at = now - CUT_INTERVAL_S

    def take(self, units: float, now: float) -> float:
        """Take the units and return 0, or return the seconds to wait before asking again."""
        self._fill(now)
        if self._balance < -1e-9:
            return -self._balance / self.rate
        self._balance -= units
        return 0.0

    def settle(self, units: float) -> None:
        """Charge what a request cost beyond its prediction. Negative units are given back."""
        self._balance -= units

    def throttled(self, now: float) -> None:
        """Halve the rate, because the endpoint throttled a request."""
        self._fill(now)
        if now - self._cut_at >= CUT_INTERVAL_S:
            self.rate = max(1.0, self.rate / 2)
            self._cut_at = now

    def _fill(self, now: float) -> None:
        """Add the units earned since the last call, and let the rate recover."""
        seconds = now - self._filled_at
        self._filled_at = now
        self._balance = min(self._balance + seconds * self.rate, BURST_S * self.rate)
        self.rate = min(self.limit, self.rate * RECOVERY ** min(seconds, CUT_INTERVAL_S))


class SharedBucket:
    """A `UnitBucket` with the clock, for several threads."""

    def __init__(self, limit: int, sleep: Callable[[float], None], now: Callable[[], float] = time.monotonic) -> None:
        self.now = now
        self._bucket = UnitBucket(limit, now())
        self._sleep = sleep
        self._turn = threading.Lock()  # held by the one thread that waits for units
        self._lock = threading.Lock()  # guards the bucket, and is never held during a wait

    @property
    def rate(self) -> float:
        """The current rate, in units a second."""
        return self._bucket.rate

    def take(self, units: float) -> None:
        """Wait until a request may be sent, and charge its predicted units."""
        with self._turn:
            while True:
                with self._lock:
                    seconds = self._bucket.take(units, self.now())
                self._sleep(min(seconds, 0.25))  # the rate may change meanwhile
                if not seconds:
                    return

    def settle(self, units: float) -> None:
        """Charge or give back the difference between a request's cost and its prediction."""
        with self._lock:
            self._bucket.settle(units)

    def retry(self, units: float, error: ApiError) -> None:
        """Wait until a retry may be sent. A throttled request has cost nothing, and any other may have."""
        if error.type in THROTTLED:
            with self._lock:
                self._bucket.settle(-units)
                self._bucket.throttled(self.now())
        self.take(units)
