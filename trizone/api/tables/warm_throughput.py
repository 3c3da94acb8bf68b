"""Validates and applies WarmThroughput: the rate that a table or global index can serve without scaling first.

It rises on request and with provisioned capacity, and never falls. An `index` of None stands for the table itself.

Recorded DynamoDB responses: DDB-TABLE-039, 061, 128, 134 and 155. Checks raise ValidationException.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from trizone.api.tables.description_parts import warm_units
from trizone.api.tables.table_checks import INVALID, check_on_demand_ceilings, check_throughput_bounds
from trizone.cluster.catalog.splits import partitions_missing
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Index, Table

GUIDE: Final = (
    "https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/on-demand-capacity-mode.html"
    "#on-demand-capacity-mode-initial"
)
_CAPACITY: Final = {"ReadUnitsPerSecond": "ReadCapacityUnits", "WriteUnitsPerSecond": "WriteCapacityUnits"}


def check_initial_warm_throughput(wanted: Mapping[str, int], table: Table, index: Index | None = None) -> None:
    """Check that the warm throughput of a new table or index is within bounds, and not below its default."""
    check_throughput_bounds(wanted, _CAPACITY)
    if too_low := _too_low(wanted, table, index):
        member, place = too_low[0]
        floor = f"initial throughput for OnDemand. See: {GUIDE}"
        if table.billing != "PAY_PER_REQUEST":
            floor = f"{_CAPACITY[member]} of ProvisionedThroughput"
        raise validation(f"{INVALID}Requested {member} for WarmThroughput for {place} is lower than {floor}")


def with_requested_units[Warm: (Table, Index)](owner: Warm, table: Table, request: Mapping[str, Any]) -> Warm:
    """Return `table`, or one of its indexes, with the request's OnDemandThroughput and WarmThroughput."""
    index = owner if isinstance(owner, Index) else None
    ceilings = request.get("OnDemandThroughput") or {}
    warm = request.get("WarmThroughput") or {}
    # This text completes the error for maximums on a provisioned table. A maximum of -1 removes the limit.
    provisioned = "" if table.billing == "PAY_PER_REQUEST" else "the table BillingMode is PROVISIONED"
    check_on_demand_ceilings(ceilings, provisioned=provisioned, lowest=-1, index=index.name if index else "")
    check_throughput_bounds(warm, _CAPACITY)
    if too_low := _too_low(warm, table, index):
        member, place = too_low[0]
        raise validation(
            f"{INVALID}Requested {member} for WarmThroughput for {place} is lower than current WarmThroughput, "
            "decreasing WarmThroughput is not supported"
        )
    return msgspec.structs.replace(
        owner,
        on_demand_read=ceilings.get("MaxReadRequestUnits", owner.on_demand_read),
        on_demand_write=ceilings.get("MaxWriteRequestUnits", owner.on_demand_write),
        warm_read=warm.get("ReadUnitsPerSecond", owner.warm_read),
        warm_write=warm.get("WriteUnitsPerSecond", owner.warm_write),
    )


def _too_low(wanted: Mapping[str, int], table: Table, index: Index | None) -> list[tuple[str, str]]:
    """Return (member, "table" or "index NAME") for each requested value that is below the present warm throughput."""
    place = "table" if index is None else f"index {index.name}"
    floors = zip(_CAPACITY, warm_units(table, index), strict=True)
    return [(member, place) for member, floor in floors if wanted.get(member, floor) < floor]


def show_warming(description: dict[str, Any], table: Table, topology: Topology) -> None:
    """Set the WarmThroughput in a table's description to UPDATING where partitions still have to split for it."""
    indexes = {each["IndexName"]: each for each in description.get("GlobalSecondaryIndexes", ())}
    for index in (None, *table.global_indexes):
        shown = indexes.get(index.name, {}) if index else description
        if "WarmThroughput" in shown and partitions_missing(topology, table, index):
            shown["WarmThroughput"]["Status"] = "UPDATING"


def with_warm_throughput_kept(before: Table, after: Table) -> Table:
    """Return the changed table, with its own and its indexes' warm throughput at least as high as before."""
    known = {index.name: warm_units(before, index) for index in before.global_indexes}
    indexes = tuple(
        _kept(index, known.get(index.name, (0, 0)), warm_units(after, index)) for index in after.global_indexes
    )
    return _kept(msgspec.structs.replace(after, global_indexes=indexes), warm_units(before), warm_units(after))


def _kept[Warm: (Table, Index)](changed: Warm, before: tuple[int, int], after: tuple[int, int]) -> Warm:
    """Return the table or index with the higher of its (read, write) warm units before and after a change."""
    if after[0] >= before[0] and after[1] >= before[1]:
        return changed
    read = max(before[0], after[0])
    write = max(before[1], after[1])
    return msgspec.structs.replace(changed, warm_read=read, warm_write=write)
