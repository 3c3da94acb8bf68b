"""Builds the warnings of a design report from predicted or observed usage, each with a remedy.

A *pattern* is one kind of request of the application. A `KeySpace` is a set of partitions: a table with its local
indexes, or one global index; its `targets` are their names. Among the names of indexes, "" (`TABLE`) means the table.
"""

from collections.abc import Iterator, Sequence
from math import ceil
from typing import Final

from trizone.data_tools.design.costs import GB, provisioned_units
from trizone.data_tools.design.sample import TABLE, KeySpace, key_spaces
from trizone.data_tools.design.usage import PARTITIONS, DesignFinding, PartitionLoad, PatternUse, TableUse, figure
from trizone.dynamo.table import Index
from trizone.dynamo.throttling import Direction
from trizone.toolkit.terminal.sizes import size_text

WASTED_SHARE_MAX: Final = 0.5
"""A Query is wasteful if it discards a larger share of its items, and those cost at least `WASTED_UNITS_MIN`."""
WASTED_UNITS_MIN: Final = 0.5
INDEX_COST_MIN: Final = 0.1
"""An index with a smaller share of its table's cost is not worth a warning."""
INDEX_COST_FACTOR: Final = 2
"""An index is costly if its share of the cost exceeds this many times its share of the reads."""
YEAR_D: Final = 365
COLLECTION_BYTES_MAX: Final = 10 * GB
"""DynamoDB's limit with a local index, and the size of a partition."""
_BACK_PRESSURE: Final = " An exhausted index throttles the table's writes."


def subject_of(table: str, index: str) -> str:
    """Return the name of a table or index in a warning, such as `orders/by_store`."""
    return f"{table}/{index}" if index else table


def rate_of(patterns: Sequence[PatternUse], use: TableUse, index: str, direction: Direction) -> float:
    """Return the units per second of a table, without its indexes, or of one index."""
    own = (each for each in patterns if each.table == use.table.name)
    return sum(
        each.per_second * (each.read_units if direction == "Read" else each.write_units).get(index, 0) for each in own
    )


def hot_partition(load: PartitionLoad) -> DesignFinding:
    """Return the warning for a load that exceeds a partition's limit. `load.keys` has the busiest key first."""
    kind = load.direction.lower()
    limit = figure(load.limit)
    if load.keys and load.keys[0].units > load.limit:
        key = load.keys[0]
        text = f"{key.key} takes {figure(key.units)} {kind} units a second, and a partition allows {limit}."
        remedy = (
            f"Choose a partition key with more values, or add a suffix with at least {ceil(2 * key.units / load.limit)}"
            f" shards{', or cache the items' if kind == 'read' else ''}. A split along the sort key takes minutes, and"
            " is no help with rising sort keys or a local index."
        )
    else:
        busiest = figure(max(load.partitions))
        text = f"One of {PARTITIONS} partitions takes {busiest} {kind} units a second, and allows {limit}."
        remedy = "Busy keys share it until it splits. Use more keys or shards, or raise the warm throughput."
    back_pressure = _BACK_PRESSURE if load.index and kind == "write" else ""
    return DesignFinding(
        "hot", subject_of(load.table, load.index), f"A partition is hot. {text}{back_pressure}", remedy
    )


def wasteful_read(use: PatternUse) -> Iterator[DesignFinding]:
    """Yield a warning of a Scan that has a remedy, or of a Query that throws away most of what it pays for."""
    counts = f"reads {figure(use.items_read)} items to return {figure(use.items_returned)}"
    wasted = 1 - use.items_returned / use.items_read if use.items_read else 0.0
    if use.operation == "Scan" and use.remedy:
        yield DesignFinding("scan", use.name, f"A Scan {counts}, and grows with the table.", use.remedy)
    elif wasted > WASTED_SHARE_MAX and wasted * sum(use.read_units.values()) >= WASTED_UNITS_MIN:
        text = f"It {counts}; a filter saves no units."
        yield DesignFinding(
            "filter", use.name, text, "Put the filter's attribute into a sort key, or use a sparse index."
        )


def costly_index(
    table: str, index: Index, cost_share: float, query_share: float, added: float
) -> Iterator[DesignFinding]:
    """Yield a warning of an index that nothing reads, or that costs far more than its share of the reads.

    `added` is its cost as a share of the table's own. The other shares are of the table with all its indexes.
    """
    text = f"It adds {added:.0%} to the table's cost and serves {query_share:.0%} of its reads."
    if not query_share:
        text = f"No pattern reads it, and it adds {added:.0%} to the table's cost."
        yield DesignFinding("index", subject_of(table, index.name), text, "Remove it, unless a rare reader needs it.")
    elif cost_share >= INDEX_COST_MIN and cost_share > INDEX_COST_FACTOR * query_share:
        narrower = "Project fewer attributes, or make" if index.projection != "KEYS_ONLY" else "Make"
        yield DesignFinding("index", subject_of(table, index.name), text, f"{narrower} it sparse.")


def short_capacity(patterns: Sequence[PatternUse], use: TableUse) -> Iterator[DesignFinding]:
    """Yield a warning wherever the patterns exceed the provisioned units of the table or of a global index."""
    if use.table.billing != "PROVISIONED":
        return
    for space in key_spaces(use.table):
        limits: dict[Direction, int] = {"Read": space.throughput.read, "Write": space.throughput.write}
        for direction, limit in limits.items():
            needed = provisioned_units(sum(rate_of(patterns, use, each, direction) for each in space.targets))
            if needed > limit:
                text = f"It needs {needed:,} {direction.lower()} units and has {limit:,}."
                if space.name != TABLE and direction == "Write":
                    text += _BACK_PRESSURE
                remedy = "Provision more, or use auto scaling or on-demand capacity."
                yield DesignFinding("capacity", subject_of(use.table.name, space.name), text, remedy)


def growing_list(pattern: str, attribute: str) -> DesignFinding:
    """Return the warning for a list that a pattern appends to."""
    text = f"The list {attribute} grows without bound. Each write pays for the whole item, and fails at 400 KB."
    return DesignFinding("growth", pattern, text, "Store each element as an item, such as CUSTOMER#123 / FAVORITE#456.")


def growing_collection(
    table: str, space: KeySpace, key: str, daily_bytes: float, readers: Sequence[str], *, is_real_rate: bool = True
) -> Iterator[DesignFinding]:
    """Yield a warning of an item collection that loses no items, if its growth does harm.

    It does if a local index limits its size, if `readers` read all of it, or if it fills a table's partition in a year.
    """
    fills_partition = is_real_rate and space.name == TABLE and daily_bytes * YEAR_D > COLLECTION_BYTES_MAX
    if not (space.local_indexes or readers or fills_partition):
        return
    text = f"Item collections grow without bound: {key} gains {size_text(daily_bytes)} a day."
    remedy = "Expire old items with a time to live, or add a period such as the month to the partition key."
    if space.local_indexes:
        days = figure(COLLECTION_BYTES_MAX / max(1, daily_bytes))
        text += f" With a local index its writes fail at {size_text(COLLECTION_BYTES_MAX)}, in {days} days."
    if readers:
        text += f' "{readers[0]}" reads a whole collection.'
        remedy += " Read with a limit or a range."
    yield DesignFinding("growth", subject_of(table, space.name), text, remedy)
