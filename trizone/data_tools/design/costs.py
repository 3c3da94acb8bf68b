"""Computes what a workload costs on DynamoDB in a month, on demand and provisioned."""

from math import ceil
from typing import Annotated, Final

import msgspec

MONTH_H: Final = 730
GB: Final = 1 << 30
ITEM_OVERHEAD: Final = 100
"""Bytes that storage is billed for with each item and each index entry."""
FREE_GB: Final = 25
FREE_UNITS: Final = 25
"""The provisioned read units, and write units, of the free tier. It covers only the Standard table class."""
type _Price = Annotated[float, msgspec.Meta(ge=0, le=1e6)]


class Prices(msgspec.Struct, frozen=True):
    """US dollars in us-east-1, from public quotations of AWS's price list of `date`. `ia_` is Standard-IA."""

    date: str = "2026-09-11"
    million_writes: _Price = 0.625
    million_reads: _Price = 0.125
    write_unit_hour: _Price = 0.00065
    read_unit_hour: _Price = 0.00013
    gb_month: _Price = 0.25
    ia_million_writes: _Price = 0.78
    ia_million_reads: _Price = 0.155
    ia_write_unit_hour: _Price = 0.00081
    ia_read_unit_hour: _Price = 0.00016
    ia_gb_month: _Price = 0.10
    recovery_gb_month: _Price = 0.20
    backup_gb_month: _Price = 0.10
    restore_gb: _Price = 0.15
    million_stream_reads: _Price = 0.20


class BilledUse(msgspec.Struct, frozen=True):
    """A workload to be priced.

    Units are per second at the peak; `utilization` is the average as a share of it. `size` is in billed bytes.

    Each of the `regions` takes every write and stores every item. Backups, restores and stream reads are per month;
    Lambda's stream reads are free.
    """

    read_units: float = 0.0
    write_units: float = 0.0
    utilization: float = 1.0
    size: float = 0.0
    infrequent_access: bool = False
    regions: int = 1
    recovery: bool = False
    backup_gb: float = 0.0
    restore_gb: float = 0.0
    stream_reads: float = 0.0
    free_tier: bool = False


class Bill(msgspec.Struct, frozen=True):
    """Dollars a month: the throughput in either mode, and the rest, which both modes share."""

    on_demand: float = 0.0
    provisioned: float = 0.0
    storage: float = 0.0
    other: float = 0.0
    on_demand_at_peak: float = 0.0

    def __add__(self, other: Bill) -> Bill:
        pairs = zip(msgspec.structs.astuple(self), msgspec.structs.astuple(other), strict=True)
        return Bill(*map(sum, pairs))

    @property
    def break_even(self) -> float | None:
        """The utilization above which provisioning for the peak is cheaper. None without any load."""
        return self.provisioned / self.on_demand_at_peak if self.on_demand_at_peak else None


def billed_size(size: float, items: float) -> float:
    """Return the bytes that storage is billed for."""
    return size + items * ITEM_OVERHEAD


def provisioned_units(units: float) -> int:
    """Return the whole units that cover a rate."""
    return ceil(round(units, 6))


def bill_of(use: BilledUse, prices: Prices) -> Bill:
    """Return the monthly bill of a workload. Provisioned capacity covers the peak all month."""

    def price(name: str) -> float:
        return float(getattr(prices, f"ia_{name}" if use.infrequent_access else name))

    is_free = use.free_tier and not use.infrequent_access
    free_units = FREE_UNITS if is_free else 0
    free_gb = FREE_GB if is_free else 0
    reads = max(0, provisioned_units(use.read_units) - free_units)
    writes = max(0, provisioned_units(use.write_units) - free_units)
    per_million = use.read_units * price("million_reads") + use.regions * use.write_units * price("million_writes")
    at_peak = per_million * MONTH_H * 3_600 / 1e6
    gigabytes = use.size / GB
    return Bill(
        on_demand=at_peak * use.utilization,
        provisioned=(reads * price("read_unit_hour") + use.regions * writes * price("write_unit_hour")) * MONTH_H,
        storage=use.regions * max(0.0, gigabytes - free_gb) * price("gb_month"),
        other=use.recovery * gigabytes * prices.recovery_gb_month
        + use.backup_gb * prices.backup_gb_month
        + use.restore_gb * prices.restore_gb
        + use.stream_reads / 1e6 * prices.million_stream_reads,
        on_demand_at_peak=at_peak,
    )
