"""Extrapolates the units, the cost and the time of a backfill from a dry run's sample. Pure."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from trizone.data_tools.backfill.checkpoint import BackfillCheckpoint
from trizone.data_tools.design.costs import Prices
from trizone.dynamo.capacity import READ_UNIT_SIZE

PRICES: Final = Prices()
_RAMP_PAGES: Final = 3
"""A segment begins with small pages, which cost a whole unit each."""


class Estimate(NamedTuple):
    """The figures of both passes. `items` is the table's count if the sample was extrapolated to it, and else 0."""

    items: int
    changes: float
    write_units: float
    read_units: float
    regions: int
    dollars: float
    seconds: float


def estimate(
    sample: BackfillCheckpoint, size: int, table: dict[str, Any], read_limit: int, write_limit: int
) -> Estimate:
    """Extrapolate a sample of `size` bytes to the table that DescribeTable has described."""
    total = table.get("ItemCount") or 0
    items = total if not sample.is_done and total > sample.scanned > 0 else 0
    factor = items / sample.scanned if items else 1.0
    writes, reads = sample.write_units * factor, max(_RAMP_PAGES * len(sample.segments), size * factor / READ_UNIT_SIZE)
    write_price, read_price = PRICES.million_writes, PRICES.million_reads
    if (table.get("TableClassSummary") or {}).get("TableClass") == "STANDARD_INFREQUENT_ACCESS":
        write_price, read_price = PRICES.ia_million_writes, PRICES.ia_million_reads
    regions = len({sample.subject.region, *(each.get("RegionName") for each in table.get("Replicas") or ())})
    dollars = (regions * writes * write_price + 2 * reads * read_price) / 1e6
    seconds = max(writes / write_limit, reads / read_limit) + reads / read_limit
    return Estimate(items, sample.count("changed") * factor, writes, 2 * reads, regions, dollars, seconds)
