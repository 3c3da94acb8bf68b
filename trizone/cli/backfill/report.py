"""What a backfill and its dry run tell the user. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

import orjson

from trizone.backfill.changes import GuardedChange, key_text
from trizone.backfill.checkpoint import BackfillCheckpoint, Verdict
from trizone.design.costs import Prices
from trizone.dynamo.capacity import READ_UNIT_SIZE
from trizone.dynamo.table import Table
from trizone.dynamo.values import AttributeValue, Item

SHOWN_MAX: Final = 5
_RAMP_PAGES: Final = 3
"""A segment begins with small pages, which cost a whole unit each."""
_WORDS: Final[dict[Verdict, str]] = {
    "unchanged": "left as they are",
    "lacking": "left for lack of an attribute",
    "deleted": "deleted meanwhile",
    "failed": "failed",
}


def counts_text(checkpoint: BackfillCheckpoint, changed: str = "changed") -> str:
    """Such as "12 changed, 1 failed"."""
    others = (f", {checkpoint.count(each):,} {words}" for each, words in _WORDS.items() if checkpoint.count(each))
    return f"{checkpoint.count('changed'):,} {changed}{''.join(others)}"


def failure_line(key: Item, error: str) -> str:
    """One failed item."""
    return f"Failed: {key_text(key)[:300]}: {error}."


def change_lines(change: GuardedChange) -> Iterator[str]:
    """The key, and the first attributes that differ."""
    yield key_text(change.request["Key"])[:300]
    for name in change.names[:10]:
        yield f"  {name[:100]}: {_value_text(change.old.get(name))} -> {_value_text(change.new.get(name))}"
    if change.names[10:]:
        yield f"  and {len(change.names) - 10} more"


def capacity_warnings(table: dict[str, Any], schema: Table, read_limit: int, write_limit: int) -> Iterator[str]:
    """About limits that leave nothing of the provisioned units. `table` is DescribeTable's."""
    provisioned = table.get("ProvisionedThroughput") or {}
    limits = [
        ("read", read_limit, "the table", provisioned.get("ReadCapacityUnits")),
        ("write", write_limit, "the table", provisioned.get("WriteCapacityUnits")),
        *(("write", write_limit, f"the index {each.name}", each.throughput.write) for each in schema.global_indexes),
    ]
    for kind, limit, owner, units in limits:
        if units and limit >= units:
            yield f"--{kind}-units {limit} may throttle the application, because {owner} has {units} {kind} units."


def estimate_lines(
    sample: BackfillCheckpoint, size: int, table: dict[str, Any], read_limit: int, write_limit: int
) -> Iterator[str]:
    """The end of a dry run that has read `size` bytes. `table` is DescribeTable's."""
    scanned, total, factor = sample.scanned, table.get("ItemCount") or 0, 1.0
    counts = counts_text(sample, "to change")
    if all(each.done for each in sample.segments):
        yield f"Read all {scanned:,} items: {counts}. Nothing was written."
    else:
        yield f"Read a sample of {scanned:,} items: {counts}. Nothing was written."
        if total > scanned > 0:
            factor = total / scanned
            changes = sample.count("changed") * factor
            yield f"Extrapolated to the {total:,} items that DescribeTable reports: about {changes:,.0f} to change."
        else:
            yield "DescribeTable's count is out of date, so these figures cover only the sample; --sample 0 reads all."
    writes, reads = sample.write_units * factor, max(_RAMP_PAGES * len(sample.segments), size * factor / READ_UNIT_SIZE)
    prices = Prices()
    write_price, read_price = prices.million_writes, prices.million_reads
    if (table.get("TableClassSummary") or {}).get("TableClass") == "STANDARD_INFREQUENT_ACCESS":
        write_price, read_price = prices.ia_million_writes, prices.ia_million_reads
    regions = len({sample.subject.region, *(each.get("RegionName") for each in table.get("Replicas") or ())})
    dollars = (regions * writes * write_price + 2 * reads * read_price) / 1e6
    cost = f"${dollars:,.2f}" if dollars >= 0.01 else "under $0.01"
    seconds = max(writes / write_limit, reads / read_limit) + reads / read_limit
    yield f"Units: {writes:,.0f} to write, indexes included, and {2 * reads:,.0f} to read, the final pass included."
    where = f" in {regions} regions" if regions > 1 else ""
    yield f"Cost: {cost} on demand{where}, at us-east-1's prices of {prices.date}."
    limits = f"{write_limit:,} write and {read_limit:,} read units a second"
    yield f"Time: about {_duration(seconds)}, if the endpoint keeps up with {limits}."


def _duration(seconds: float) -> str:
    if seconds < 120:
        return f"{max(1.0, seconds):.0f} s"
    return f"{seconds / 60:.0f} minutes" if seconds < 7_200 else f"{seconds / 3_600:,.1f} hours"


def _value_text(value: AttributeValue | None) -> str:
    text = "absent" if value is None else orjson.dumps(value).decode()
    return text if len(text) <= 100 else f"{text[:100]}…"
