"""Decides which tables, nodes and zones a scenario's faults apply to. Pure.

The *workload* is the scenario's client, and the table name `WORKLOAD` stands for all its tables. A fault in
`LEADER_KINDS` hits one node: given a table, that table's leader. A *shipped* scenario comes with Trizone, and is
written with the names of a default local cluster.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from trizone.cluster.faults.model import KINDS, LEADER_KINDS, Fault
from trizone.cluster.timekeeping.reporting import is_called, process_name
from trizone.scenario.definition import WORKLOAD, Scenario
from trizone.toolkit.client.status_model import Status

STRIKES = frozenset({*LEADER_KINDS, "restart", "cut-link", "cut-zone", "disk-full"})
"""The kinds of fault that can take replicas out of service. Such a fault is called a *strike*."""
_SHIPPED_ZONES = ("us-east-1a", "us-east-1b", "us-east-1c")
_SHIPPED_ROUTER = "router"


def is_for_all_tables(fault: Fault) -> bool:
    """Return whether the fault could be limited to a table, and is not."""
    return fault.table is None and "table" in KINDS[fault.kind].options and fault.kind not in LEADER_KINDS


def is_for_workload(fault: Fault, *, is_shared: bool) -> bool:
    """Return whether the fault is to be limited to the workload's tables.

    On a shared cluster, which the run did not create, that includes every fault that would affect all tables.
    """
    return fault.table == WORKLOAD or (is_shared and is_for_all_tables(fault))


def for_tables(fault: Fault, tables: Sequence[str], status: Status) -> list[Fault]:
    """Return a copy of the fault for each of the tables that it fits, but only one if it targets a leader."""
    if fault.index or fault.kind == "stale-index":
        # Only tables with a matching index fit. The status names an index's partitions "TABLE/INDEX".
        indexes = (each.table.partition("/") for each in status.partitions)
        fitting = {table for table, _, index in indexes if index and fault.index in (None, index)}
    else:
        fitting = {each.name for each in status.tables}
    copies = [replace(fault, table=table) for table in tables if table in fitting]
    return copies[:1] if fault.kind in LEADER_KINDS else copies


def with_cluster_names(scenario: Scenario, status: Status) -> Scenario:
    """Replace the names in a shipped scenario by this cluster's zones, their first nodes, and its first router."""
    nodes = [each for each in status.processes if each.role == "storagenode"]
    names: dict[str | None, str] = {_SHIPPED_ROUTER: _first_router(status)}
    for shipped, zone in zip(_SHIPPED_ZONES, sorted({each.zone for each in nodes if each.zone}), strict=False):
        names[shipped] = zone
        names[f"{shipped}-1"] = min(each.name for each in nodes if each.zone == zone)

    def renamed(fault: Fault) -> Fault:
        shipped = (fault.zone, fault.node, fault.process, fault.peer)
        zone, node, process, peer = (names.get(name, name) for name in shipped)
        return replace(fault, zone=zone, node=node, process=process, peer=peer)

    return scenario._replace(timeline=[each._replace(fault=renamed(each.fault)) for each in scenario.timeline])


def _first_router(status: Status) -> str:
    """Return the first router's name, or its address if a fault with that name would match several routers."""
    routers = sorted((each.name, each.address) for each in status.processes if each.role == "router")
    if not routers:
        return _SHIPPED_ROUTER
    name, address = routers[0]
    return name if sum(is_called(process_name(*each), name) for each in routers) == 1 else address


def in_one_zone(first: Fault, second: Fault, status: Status) -> bool:
    """Return whether two strikes certainly hit the same zone and no other. A table's leader may be anywhere."""
    one = _zones_of(first, status)
    other = _zones_of(second, status)
    return len(one) == 1 and one == other


def _zones_of(strike: Fault, status: Status) -> set[str]:
    """Return the zone that a strike names, or those of the storage nodes that it names."""
    if strike.zone:
        return {strike.zone}
    named = {strike.node, strike.process, strike.peer}
    nodes = (each for each in status.processes if each.role == "storagenode")
    return {each.zone for each in nodes if each.zone and named & {each.name, each.address}}
