"""Places new partitions and plans the next actions. Pure: the same view and time give the same plan.

Auto-admin's leader compares the desired state, the catalog's `topology`, with the observed one, the `view` built from
the storage nodes' reports. Its loop (autoadmin/executor.py) calls `plan_repairs` and `plan_tables`, and commits the
actions that they return. `initial_partitions` and `place_tables` run when a table or global index is created.

A *drop order* tells a node to delete a replica. A *lazy* partition, used only in a single-process cluster, has no
followers yet. Leaders are either *spread* over the nodes or *gathered* on one. `topology.at` is the catalog's version.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from math import ceil

from trizone.autoadmin.catalog.actions import (
    Action,
    ActivateIndexes,
    ActivateTables,
    ChangePartitions,
    ForgetReplicas,
    RemoveNodes,
    Step,
)
from trizone.autoadmin.catalog.changes import Placement
from trizone.autoadmin.plans.balance import plan_balance
from trizone.autoadmin.plans.leaders import plan_leaders, plan_leaders_for_load
from trizone.autoadmin.plans.members import Budget, plan_members
from trizone.autoadmin.plans.orders import carried_out, plan_orders
from trizone.autoadmin.plans.room import TooFewZonesError
from trizone.autoadmin.plans.situation import (
    VOTERS,
    Leaders,
    Rules,
    Situation,
    holders,
    is_left_to_recovery,
    preferred_leaders,
)
from trizone.autoadmin.plans.stalls import Stalls
from trizone.autoadmin.plans.traffic import Traffic
from trizone.autoadmin.plans.view import View
from trizone.cluster.catalog.record_map import totals, where
from trizone.cluster.catalog.splits import partitions_needed
from trizone.cluster.catalog.throttling import policy_of
from trizone.cluster.catalog.topology import CatalogTable, NodePlace, Partition, PartitionState, Topology
from trizone.cluster.settings import AutoAdminSettings
from trizone.dynamo.keys import split_hashes
from trizone.dynamo.table import Index, Table, Throughput

PARTITION_READ_UNITS = 3_000  # per second: DynamoDB's limit for one partition
PARTITION_WRITE_UNITS = 1_000
PARTITIONS_MAX_INTERNAL = 3
"""At the start, one for each zone to lead. With 100 in the ledger, a transaction took 1.3 times the CPU."""
PARTITIONS_MIN_PROVISIONED = 3
STEPS_MAX = 500
"""The most steps in one catalog change, which every process applies without a pause. The next plan has the others."""
LAZY_BYTES_MAX, LAZY_ENTRIES_MAX = 256 << 10, 1_000

type _Zones = dict[str, list[NodePlace]]


def plan_repairs(
    topology: Topology, view: View, now: float, rules: Rules, stalls: Stalls | None = None
) -> Iterator[Action | None]:
    """Plan replica and leader moves, and the follow-up steps of moves in progress.

    A plan changes each partition at most once, so the next step is based on the updated record.
    None is yielded between passes over the partitions, so that the caller can do other work.
    """
    if not view.nodes:
        return  # no node has reported yet
    situation = Situation.of(topology, view, now, rules, stalls)
    yield from situation.prepare()
    budget, traffic = Budget.of(situation), Traffic(situation)
    # The planners are in order of priority: the first step for a partition wins.
    step_by_partition: dict[int, Step] = {}
    for steps in (
        plan_orders(situation, view),
        plan_members(situation, budget),
        plan_leaders_for_load(situation, traffic),
        plan_balance(situation, budget, traffic),
        plan_leaders(situation, traffic),
    ):
        yield None
        for step in steps:
            if not is_left_to_recovery(situation, step.partition):
                step_by_partition.setdefault(step.partition, step)
    yield None
    if step_by_partition:
        yield ChangePartitions(topology.at, tuple(step_by_partition.values())[:STEPS_MAX])
    if replaced := _replaced_nodes(situation):
        yield RemoveNodes(topology.at, replaced)


def _replaced_nodes(situation: Situation) -> tuple[int, ...]:
    """Return the nodes that can leave the catalog: a new node has their name, and they hold no replica in use."""
    if not situation.health.successors:
        return ()
    return tuple(sorted(situation.health.successors.keys() - holders(situation.topology)))


def outgrown(topology: Topology, view: View) -> Iterator[Partition]:
    """Yield the lazy partitions that need followers now: they are to split, or would take long to copy later."""
    for partition in where(topology.partitions, Partition.is_lazy):
        reports = view.reports(partition)
        if partition.split or any(each.size > LAZY_BYTES_MAX or each.position > LAZY_ENTRIES_MAX for each in reports):
            yield partition


def plan_tables(topology: Topology, view: View) -> list[Action]:
    """Return the actions that record completed work: created tables, dropped replicas and backfilled indexes."""
    actions: list[Action] = []
    if served := _tables_with_leaders(topology, view):
        actions.append(ActivateTables(topology.at, served))
    if gone := _dropped_replicas(topology, view):
        actions.append(ForgetReplicas(topology.at, gone))
    if filled := _backfilled_indexes(topology, view):
        actions.append(ActivateIndexes(topology.at, filled))
    return actions


def _tables_with_leaders(topology: Topology, view: View) -> frozenset[int]:
    """Return the CREATING or UPDATING tables whose partitions, and those of their indexes, all have serving leaders."""
    return frozenset(
        record.table.id
        for record in where(topology.tables, _awaits_leaders)
        if all(
            any(report.serving and partition.replica(report.replica) for report in view.reports(partition))
            for table in (record.table.id, *(index.table for index in record.table.derived_indexes))
            for partition in topology.partitions_of(table)
            if not partition.is_lazy()
        )
    )


def _backfilled_indexes(topology: Topology, view: View) -> frozenset[int]:
    """Return the table ids of the global indexes that every partition of the base table has backfilled."""
    return frozenset(
        index.table
        for record in where(topology.tables, _is_backfilling)
        for index in record.table.derived_indexes
        if index.backfilling
        and all(
            any(index.table in report.filled_indexes for report in view.reports(partition))
            for partition in topology.partitions_of(record.table.id)
        )
    )


def _awaits_leaders(record: CatalogTable) -> bool:
    return record.table.status in ("CREATING", "UPDATING")


def _is_backfilling(record: CatalogTable) -> bool:
    return any(index.backfilling for index in record.table.derived_indexes)


def _dropped_replicas(topology: Topology, view: View) -> frozenset[int]:
    """Return the replicas that are gone but still have a drop order, in active or dropped partitions.

    A dropped partition waits until its nodes have reported since the order, so that one change forgets its replicas.
    """
    gone: set[int] = set()
    for partition in where(topology.partitions, Partition.has_drop_orders):
        if partition.state is PartitionState.DROPPED:
            nodes = {place.replica: view.nodes[place.node] for place in partition.replicas if place.node in view.nodes}
            done = {replica for replica, node in nodes.items() if replica in node.dropped}
            ordered_at = (topology.epoch, partition.version)
            if all(nodes[replica].catalog_at >= ordered_at for replica in nodes.keys() - done):
                gone |= done
            if topology.former_nodes:
                gone.update(place.replica for place in partition.replicas if place.node in topology.former_nodes)
    return carried_out(topology, view) | gone


def initial_partitions(topology: Topology, settings: AutoAdminSettings, table: Table, index: Index | None) -> int:
    """Return how many partitions a new table gets, or its global index `index` if one is given.

    The count follows the throughput, up to the setting `partitions_per_table_max`. But it is never below `minimum`, the
    count for zero throughput, even if that exceeds the setting. The ledger and the other internal tables start small.
    """
    if table.internal and settings.leaders == "gathered":
        return 1  # one node would lead them all, so more partitions would add log entries but use no more cores
    if table.internal:
        return min(settings.partitions_per_table, PARTITIONS_MAX_INTERNAL)
    is_throttled = policy_of(topology).applies_to(table)
    on_demand = settings.partitions_per_throttled_table if is_throttled else settings.partitions_per_table
    minimum, count = (
        partition_count(table.billing, units, on_demand, settings.partitions_per_provisioned_table)
        for units in (Throughput(), (index or table).throughput)
    )
    return max(minimum, min(max(count, partitions_needed(topology, table, index)), settings.partitions_per_table_max))


def partition_count(billing: str, throughput: Throughput, on_demand: int, provisioned_min: int = 0) -> int:
    """Return how many partitions a new table or index starts with: `on_demand`, or what its provisioned units need.

    A small provisioned table has one, as on DynamoDB: many programs read only the first shard of its stream.

    A nonzero `provisioned_min` replaces the default minimums of provisioned tables.
    """
    if billing == "PAY_PER_REQUEST":
        return on_demand
    read, write = throughput.read / PARTITION_READ_UNITS, throughput.write / PARTITION_WRITE_UNITS
    if read <= 1 and write <= 1:
        return provisioned_min or 1
    return max(provisioned_min or PARTITIONS_MIN_PROVISIONED, ceil(read + write))


def place_tables(
    topology: Topology,
    live: Collection[int],
    counts: Sequence[int],
    leaders: Leaders,
    absent: Collection[int] = (),
    impaired: Collection[int] = (),
) -> list[tuple[Placement, ...]]:
    """Place the partitions of new tables, `counts[i]` with equal hash ranges for table i. Return them by table.

    Each gets three voters in three zones, on each zone's least loaded live node. If only two zones have a live node,
    the third voter goes to one of the `absent` nodes, which builds it when it returns. No `impaired` node leads while
    another can. Raises TooFewZonesError.
    """
    zones = _by_zone(topology, live)
    if len(zones) < VOTERS - 1:
        raise TooFewZonesError("live storage nodes in two zones", zones)
    spare = {zone: nodes for zone, nodes in _by_zone(topology, absent).items() if zone not in zones}
    if len(zones) + len(spare) < VOTERS:
        raise TooFewZonesError("registered storage nodes in three zones", zones | spare)
    load = _Load(topology)
    return [
        tuple(_place(zones, spare, load, *hashes, leaders, impaired) for hashes in split_hashes(count))
        for count in counts
    ]


def place_in_any_zones(
    topology: Topology, live: Collection[int], counts: Sequence[int], leaders: Leaders
) -> list[tuple[Placement, ...]]:
    """As `place_tables`, with fewer voters if fewer zones are left. The planner adds the others when it can."""
    zones, load = _by_zone(topology, live), _Load(topology)
    return [tuple(_place(zones, {}, load, *hashes, leaders, ()) for hashes in split_hashes(count)) for count in counts]


def _by_zone(topology: Topology, nodes: Collection[int]) -> _Zones:
    zones: _Zones = {}
    for node in topology.nodes.values():
        if node.id in nodes:
            zones.setdefault(node.zone, []).append(node)
    return zones


class _Load:
    """How many replicas and preferred leaders each node has, those just placed included."""

    def __init__(self, topology: Topology) -> None:
        self.replicas = totals(topology.partitions, _active_replicas)
        self.leaders = preferred_leaders(topology)

    def add(self, nodes: Iterable[int], leader: int) -> None:
        self.replicas.update(nodes)
        self.leaders[leader] += 1


def _active_replicas(partition: Partition) -> list[tuple[int, int]]:
    """Return (node, 1) for each replica of an active partition, for `totals` to sum."""
    return [(place.node, 1) for place in partition.replicas] if partition.state is PartitionState.ACTIVE else []


def _place(
    zones: _Zones, spare: _Zones, load: _Load, low: bytes, high: bytes, leaders: Leaders, impaired: Collection[int]
) -> Placement:
    """Choose the nodes and the leader of the partition from `low` to `high`, and add them to `load`.

    `zones` has the live nodes. `spare` has the absent nodes of other zones, which only make up a missing voter.
    """
    live = _least_loaded_per_zone(zones, load)[:VOTERS]
    chosen = tuple(sorted([*live, *_least_loaded_per_zone(spare, load)][:VOTERS], key=lambda node: node.zone))
    leader = _choose_leader([node for node in live if node.id not in impaired] or live, load, leaders)
    load.add((node.id for node in chosen), leader)
    return Placement(low, high, chosen, leader)


def _least_loaded_per_zone(zones: _Zones, load: _Load) -> list[NodePlace]:
    """Return each zone's least loaded node, the lightest first. Name and id break ties, to keep plans deterministic."""
    lightest = [
        min(nodes, key=lambda node: (load.replicas[node.id], load.leaders[node.id], node.name, node.id))
        for nodes in zones.values()
    ]
    return sorted(lightest, key=lambda node: (load.replicas[node.id], node.zone))


def _choose_leader(nodes: Sequence[NodePlace], load: _Load, leaders: Leaders) -> int:
    """Return the id of the node with the fewest leaders ("spread") or the most ("gathered")."""
    sign = 1 if leaders == "spread" else -1
    return min(nodes, key=lambda node: (sign * load.leaders[node.id], node.name, node.id)).id
