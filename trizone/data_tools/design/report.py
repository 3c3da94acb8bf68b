"""The report on a design or on an application's requests: patterns, load, cost and warnings."""

from collections.abc import Iterator
from typing import get_args

import msgspec

from trizone.data_tools.design import findings
from trizone.data_tools.design.costs import Bill, BilledUse, Prices, bill_of, billed_size
from trizone.data_tools.design.sample import TABLE, indexes_of
from trizone.data_tools.design.usage import DesignFinding, DesignUsage, FindingKind, PartitionLoad, PatternUse, TableUse


class CostShare(msgspec.Struct, frozen=True):
    """The cost of a table without its indexes, or of one index.

    Units are per second. The shares are relative to the table with all its indexes.
    """

    table: str
    index: str
    read_units: float
    write_units: float
    size: float
    bill: Bill
    cost_share: float = 0.0
    query_share: float = 0.0


class PatternLoad(msgspec.Struct, frozen=True):
    """A pattern's outcome in a load test. `causes` name the owners of the limits that throttled it."""

    name: str
    runs: int
    throttled: int
    causes: list[str]


class LoadResult(msgspec.Struct, frozen=True):
    """A load test, whose rates and limits were divided by `divisor`."""

    seconds: int
    divisor: int
    partitions: int
    patterns: list[PatternLoad]


class DesignReport(msgspec.Struct, frozen=True):
    """The whole report, as `trizone design check --json` prints it."""

    patterns: list[PatternUse]
    loads: list[PartitionLoad]
    costs: list[CostShare]
    bill: Bill
    break_even: float | None
    utilization: float
    prices: Prices
    findings: list[DesignFinding]
    load_test: LoadResult | None = None

    @property
    def failed(self) -> list[PatternUse]:
        """The patterns that do not work."""
        return [each for each in self.patterns if each.failure]


def report_of(usage: DesignUsage, prices: Prices, utilization: float) -> DesignReport:
    """Return the report on this usage. `utilization` is the average load as a share of the patterns' rates."""
    costs: list[CostShare] = []
    found = [*usage.findings, *(findings.hot_partition(each) for each in usage.loads if each.is_hot)]
    found += (finding for each in usage.patterns for finding in findings.wasteful_read(each))
    for use in usage.tables:
        shares = _shares(usage.patterns, use, prices, utilization)
        costs += shares
        found += _costly_indexes(use, shares)
        found += findings.short_capacity(usage.patterns, use)
    found.sort(key=lambda each: get_args(FindingKind.__value__).index(each.kind))
    bill = sum((each.bill for each in costs), Bill())
    return DesignReport(usage.patterns, usage.loads, costs, bill, bill.break_even, utilization, prices, found)


def _shares(patterns: list[PatternUse], use: TableUse, prices: Prices, utilization: float) -> list[CostShare]:
    """Return the cost of the table itself, and then that of each index."""
    table = use.table
    parts = []
    for target in (TABLE, *indexes_of(table)):
        reads = findings.rate_of(patterns, use, target, "Read")
        writes = findings.rate_of(patterns, use, target, "Write")
        size = billed_size(use.sizes.get(target, 0), use.items.get(target, 0))
        billed = BilledUse(reads, writes, utilization, size, table.table_class == "STANDARD_INFREQUENT_ACCESS")
        parts.append(CostShare(table.name, target, reads, writes, size, bill_of(billed, prices)))
    readers = [each for each in patterns if each.table == table.name and each.read_units]
    cost = sum(map(_dollars, parts))
    queries = sum(each.per_second for each in readers)
    return [
        msgspec.structs.replace(
            part,
            cost_share=_dollars(part) / cost if cost else 0.0,
            query_share=sum(each.per_second for each in readers if each.index == part.index) / (queries or 1),
        )
        for part in parts
    ]


def _costly_indexes(use: TableUse, shares: list[CostShare]) -> Iterator[DesignFinding]:
    """Yield warnings of costly indexes.

    `shares` has the table's own cost first. An index is judged only if it takes writes, or stores items that no
    pattern reads.
    """
    own = _dollars(shares[0])
    for index, share in zip(indexes_of(use.table).values(), shares[1:], strict=True):
        if own and (share.write_units or (share.size and not share.query_share)):
            added = _dollars(share) / own
            yield from findings.costly_index(use.table.name, index, share.cost_share, share.query_share, added)


def _dollars(share: CostShare) -> float:
    return share.bill.on_demand + share.bill.storage
