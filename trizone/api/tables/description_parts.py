"""Builds the throughput members that DescribeTable shows both for a table and for its global indexes."""

from typing import Any

from trizone.dynamo.definition.spec import ON_DEMAND_READ_UNITS, ON_DEMAND_WRITE_UNITS
from trizone.dynamo.table import Index, Table, Throughput
from trizone.dynamo.throughput_changes import decreases_today


def warm_units(table: Table, index: Index | None = None) -> tuple[int, int]:
    """Return the (read, write) warm throughput of a table or global index: as asked for, or at least its capacity."""
    owner = index or table
    if table.billing == "PAY_PER_REQUEST":
        return max(owner.warm_read, ON_DEMAND_READ_UNITS), max(owner.warm_write, ON_DEMAND_WRITE_UNITS)
    return max(owner.warm_read, owner.throughput.read), max(owner.warm_write, owner.throughput.write)


def provisioned_throughput(throughput: Throughput, now: float) -> dict[str, Any]:
    """Return the ProvisionedThroughput of a description."""
    shown: dict[str, Any] = {}
    if throughput.last_increase:
        shown["LastIncreaseDateTime"] = round(throughput.last_increase, 3)
    if throughput.last_decrease:
        shown["LastDecreaseDateTime"] = round(throughput.last_decrease, 3)
    return {
        **shown,
        "NumberOfDecreasesToday": decreases_today(throughput, now),
        "ReadCapacityUnits": throughput.read,
        "WriteCapacityUnits": throughput.write,
    }


def warm_throughput(units: tuple[int, int]) -> dict[str, Any]:
    """Return the WarmThroughput of a description, given its (read, write) units."""
    read, write = units
    return {"ReadUnitsPerSecond": read, "WriteUnitsPerSecond": write, "Status": "ACTIVE"}


def on_demand_throughput(read: int, write: int) -> dict[str, Any]:
    """Return the OnDemandThroughput member of a description, or {} if both maximums are -1, which means unset."""
    ceilings = {"MaxReadRequestUnits": read, "MaxWriteRequestUnits": write}
    shown = {member: units for member, units in ceilings.items() if units != -1}
    return {"OnDemandThroughput": shown} if shown else {}
