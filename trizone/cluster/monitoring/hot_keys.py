"""The hot keys of a table, as a router's admin route returns them."""

from typing import Any

import msgspec

PATH = "/trizone/hot/"
"""The table's name follows."""
CAPACITY_STEP_SECONDS = 10


class HotKey(msgspec.Struct, frozen=True):
    """A much used key, with the id of its partition and its traffic or throttle events per second.

    `key` has the key attributes in DynamoDB's JSON. It is None if no item has the key: nodes see only its hash.
    """

    key: dict[str, Any] | None
    hash: str
    partition: int
    per_second: float
    scan_start: bool = False
    """The hash has no item and is the first of a partition or segment, where a Scan begins."""


class HotKeys(msgspec.Struct, frozen=True):
    """The keys of the table (`index` is empty) or of one global index, hottest first.

    Traffic is read units plus three times the write units. Throttled keys count throttle events.
    """

    index: str
    traffic_per_second: float
    partition_keys: list[HotKey]
    items: list[HotKey]
    throttled_partition_keys: list[HotKey]
    throttled_items: list[HotKey]
    consumed: list[tuple[float, float]] = []
    """Read and write units a second, for each of the last 30 steps of `CAPACITY_STEP_SECONDS`, oldest first."""
    refused: list[tuple[float, float]] = []
