"""The types that describe how an application uses its tables.

They are predicted from a design file or observed on a cluster, and `report` derives costs and warnings from them.
"""

from bisect import bisect
from collections import defaultdict
from collections.abc import Sequence
from heapq import nlargest
from typing import Any, Final, Literal

import msgspec

from trizone.dynamo.keys import HASH_SIZE, split_hashes
from trizone.dynamo.table import Table
from trizone.dynamo.throttling import Direction
from trizone.dynamo.throughput_limits import ThrottlingPolicy
from trizone.dynamo.values import Item
from trizone.formats.plain_json import plain_text

PARTITIONS: Final = 8
KEYS_SHOWN: Final = 3
KEY_TEXT_MAX: Final = 80
_STARTS: Final = [low for low, _ in split_hashes(PARTITIONS)]
"""The lowest hash of each partition."""

type Units = dict[str, float]
"""Capacity units by the name of the index; "" is the table."""
type FindingKind = Literal["unique", "hot", "scan", "filter", "order", "fetch", "index", "growth", "capacity"]


class DesignFinding(msgspec.Struct, frozen=True):
    """A warning about a table, index, entity or pattern. `text` and `remedy` are sentences."""

    kind: FindingKind
    subject: str
    text: str
    remedy: str


class PatternUse(msgspec.Struct, frozen=True):
    """One access pattern. Requests, items and units are the means of one run."""

    name: str
    table: str
    operation: str
    per_second: float
    index: str = ""
    condition: str = ""
    """The key condition and the filter, for people."""
    requests: float = 1.0
    items_read: float = 0.0
    items_returned: float = 0.0
    read_units: Units = {}
    write_units: Units = {}
    is_scaled: bool = False
    """The figures were extrapolated from a sample."""
    failure: str = ""
    remedy: str = ""
    """Advice on how to avoid the failure, or a Scan."""

    def having(self, **members: Any) -> PatternUse:
        """Return a copy with these members replaced."""
        return msgspec.structs.replace(self, **members)

    def failed(self, failure: str, remedy: str) -> PatternUse:
        """Return a copy that is marked as failed."""
        return self.having(failure=failure, remedy=remedy)


class KeyLoad(msgspec.Struct, frozen=True):
    """The units a second of one partition key."""

    key: str
    units: float


class PartitionLoad(msgspec.Struct, frozen=True):
    """The units a second on `PARTITIONS` equal partitions of a table or global index, and its busiest keys."""

    table: str
    index: str
    direction: Direction
    partitions: list[float]
    keys: list[KeyLoad]

    @property
    def limit(self) -> float:
        """The units per second that one partition allows."""
        return ThrottlingPolicy().partition_limit(self.direction).rate

    @property
    def is_hot(self) -> bool:
        """Whether one key exceeds the limit, or one partition does although half of them could carry the load."""
        is_uneven = max(self.partitions) > self.limit and sum(self.partitions) <= self.limit * PARTITIONS / 2
        return is_uneven or any(each.units > self.limit for each in self.keys)


class LoadCounter:
    """Adds up the load of one table or global index in one direction."""

    def __init__(self) -> None:
        self._partitions = [0.0] * PARTITIONS
        self._keys: dict[str, float] = defaultdict(float)

    def add(self, row_key: bytes, key: str | None, units: float) -> None:
        """Add units to the row's partition and to its key. `key` is None where the row stands for many keys."""
        self._partitions[bisect(_STARTS, row_key[:HASH_SIZE]) - 1] += units
        if key is not None:
            self._keys[key] += units

    def load(self, table: str, index: str, direction: Direction) -> PartitionLoad:
        """Return the sums of all partitions and of the busiest keys."""
        busiest = nlargest(KEYS_SHOWN, self._keys, key=self._keys.__getitem__)
        keys = [KeyLoad(key, round(self._keys[key], 6)) for key in busiest]
        return PartitionLoad(table, index, direction, [round(each, 6) for each in self._partitions], keys)


class TableUse(msgspec.Struct, frozen=True):
    """A table, with its items and bytes by the name of the index."""

    table: Table
    items: dict[str, float] = {}
    sizes: dict[str, float] = {}


class DesignUsage(msgspec.Struct, frozen=True):
    """The usage of all tables. `findings` has only the warnings that do not follow from the other members."""

    tables: list[TableUse]
    patterns: list[PatternUse]
    loads: list[PartitionLoad]
    findings: list[DesignFinding] = []


def key_text(names: Sequence[str], item: Item) -> str:
    """Format these attributes of an item, as in `storeId = "S01"`."""
    texts = {name: plain_text(item[name]) for name in names}
    return ", ".join(
        f"{name} = {text if len(text) <= KEY_TEXT_MAX else text[:KEY_TEXT_MAX] + '...'}" for name, text in texts.items()
    )


def figure(value: float) -> str:
    """Format a count or rate for people: 1,500, 2.5 or 0.003."""
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.3g}" if value >= 0.001 else "0"
