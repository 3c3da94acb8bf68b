"""Extrapolates the units, the cost and the time of a backfill from a dry run's sample. Pure.

A backfill reads its table twice: one pass writes the changes, and a final pass counts what remains.
"""

from typing import Any, Final, NamedTuple

from trizone.data_tools.backfill.checkpoint import BackfillCheckpoint
from trizone.data_tools.design.costs import Prices
from trizone.dynamo.capacity import READ_UNIT_SIZE

PRICES: Final = Prices()
_RAMP_PAGES: Final = 3
"""A scan segment begins with small pages, which cost a whole unit each."""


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
    """Extrapolate a sample of `size` bytes to the table that DescribeTable has described. Limits are units/s."""
    total = table.get("ItemCount") or 0
    # A sample that `is_done` has scanned the whole table, and ItemCount may be outdated. Neither case is scaled.
    items = total if not sample.is_done and total > sample.scanned > 0 else 0
    factor = items / sample.scanned if items else 1.0
    writes = sample.write_units * factor
    pass_reads = max(_RAMP_PAGES * len(sample.segments), size * factor / READ_UNIT_SIZE)
    reads = 2 * pass_reads

    write_price = PRICES.million_writes
    read_price = PRICES.million_reads
    if (table.get("TableClassSummary") or {}).get("TableClass") == "STANDARD_INFREQUENT_ACCESS":
        write_price = PRICES.ia_million_writes
        read_price = PRICES.ia_million_reads
    replica_regions = {replica.get("RegionName") for replica in table.get("Replicas") or ()}
    regions = len(replica_regions | {sample.subject.region})
    dollars = (regions * writes * write_price + reads * read_price) / 1e6

    scan_s = pass_reads / read_limit
    first_pass_s = max(writes / write_limit, scan_s)
    seconds = first_pass_s + scan_s
    return Estimate(items, sample.count("changed") * factor, writes, reads, regions, dollars, seconds)
