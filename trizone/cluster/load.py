"""The recent load of one partition, over all its replicas. Pure.

Load is measured in DynamoDB's capacity units. A *row key* identifies an item: the hash of its partition key, followed
by its sort key. A *collection* is all items with one partition key.
"""

from typing import Final

import msgspec

WRITE_WEIGHT: Final = 3.0
"""A write unit counts as three read units, as in a partition's limits and in DynamoDB's Contributor Insights."""

type Weights = tuple[tuple[bytes, float], ...]


class Load(msgspec.Struct, frozen=True, omit_defaults=True):
    """Decayed averages. Shares are fractions of `traffic`, estimated from sampled requests."""

    read: float = 0.0
    write: float = 0.0
    """Units a second, refused ones included."""
    refused: float = 0.0
    """Units a second that the partition's own limit refused."""
    histogram: Weights = ()
    """A row key in each bin and the bin's share, in key order. Bins are narrow where the load is high."""
    items: Weights = ()
    """Row keys and their shares, hottest first."""
    collections: Weights = ()
    """Hashes of partition keys and their shares, hottest first."""
    rising: float = 0.0
    """The share of the hottest collection's writes that go above all its earlier sort keys."""
    throttled_items: Weights = ()
    throttled_collections: Weights = ()
    """As `items` and `collections`, with throttle events a second in place of shares."""

    @property
    def traffic(self) -> float:
        """Read units and weighted write units a second."""
        return self.read + WRITE_WEIGHT * self.write
