"""Creates a node's meters, and keeps their token buckets in line with the catalog's limits. Pure.

A *meter* counts and throttles the requests of one partition, in one *gate* for reads and one for writes. A gate has the
buckets of its table and its account, and the partition's own. A bucket that several nodes charge is *shared*: it has a
name, under which auto-admin, the control plane, grants each node a *share* of it in a *budget*.

A global index is stored as a table of its own, whose id is `index.table`.
"""

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random

from trizone.cluster.catalog.record_map import differing
from trizone.cluster.catalog.throttling import DEFAULT_POLICY, policy_of
from trizone.cluster.catalog.topology import Partition, Topology
from trizone.cluster.failures import failure_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.regions import PRESENT
from trizone.dynamo.table import Table
from trizone.dynamo.throttling import DIRECTIONS, Direction, Throttle, ThrottledError
from trizone.dynamo.throughput_limits import Limit
from trizone.storagenode.capacity.buckets import Bucket
from trizone.storagenode.capacity.gate import CapacityGate
from trizone.storagenode.capacity.meter import PartitionMeter
from trizone.storagenode.capacity.usage import Usage

type _Buckets = dict[Bucket, storage_pb2.Failure]


@dataclass(slots=True)
class _Limits:
    """The limits of a throttled table or global index. `table` and `partitions` are the base table's."""

    table: Table
    partitions: tuple[Partition, ...]
    shared: dict[Direction, _Buckets] = field(default_factory=dict)
    hot_partition: dict[Direction, storage_pb2.Failure] = field(default_factory=dict)


class Meters:
    """All meters of a node. `on_meter_use` and `on_bucket_use` are called when there is something to report.

    `usages` are by table id. They last as long as their table, so that counters never decrease.
    """

    def __init__(
        self,
        node: int,
        now: Callable[[], float],
        on_meter_use: Callable[[PartitionMeter], None],
        on_bucket_use: Callable[[Bucket], None],
    ) -> None:
        self.usages: defaultdict[int, Usage] = defaultdict(Usage)
        self._node = node
        self._now = now
        self._random = Random(node)
        self._on_meter_use, self._on_bucket_use = on_meter_use, on_bucket_use
        self._topology, self._policy = Topology(), DEFAULT_POLICY
        self._meters: defaultdict[int, dict[int, PartitionMeter]] = defaultdict(dict)  # by table and partition
        self._limits: dict[int, _Limits] = {}

    def of(self, partition: int, table: int) -> PartitionMeter:
        """The meter of a partition, which need not be in the catalog yet."""
        meter = self._meters[table].get(partition)
        if meter is None:
            meter = self._meters[table][partition] = PartitionMeter(
                partition, table, self.usages[table], self._now, self._random, self._on_meter_use, self._index_gate
            )
            self._connect(meter)
        return meter

    def follow(self, topology: Topology) -> None:
        """Apply a new catalog. A bucket keeps its balance when its limit changes."""
        before, self._topology = self._topology, topology
        ids = set(differing(before.tables, topology.tables))
        for partition in differing(before.partitions, topology.partitions):
            table = (topology.partition(partition) or before.partitions[partition]).table
            ids.add(table)
            if partition not in topology.partitions:
                self._meters.get(table, {}).pop(partition, None)
        if (policy := policy_of(topology)) != self._policy:
            self._policy = policy
            ids.update(topology.tables)
        for table_id in sorted(ids):
            if (found := topology.table(table_id)) is None:
                for known in (self._meters, self._limits, self.usages):
                    known.pop(table_id, None)
            elif not found.index_of:  # an index is updated with its base table
                self._follow_table(found)

    def _follow_table(self, table: Table) -> None:
        """Rebuild the limits of a base table and its global indexes, and give them to their meters."""
        if table.region:  # a global table; regions in a `PRESENT` state get every change
            others = (each for each in table.replicas if each.region != table.region)
            self.usages[table.id].set_replicated(any(each.state in PRESENT for each in others))
        ids = table.id, *(index.table for index in table.global_indexes)
        before = [self._limits.pop(each) for each in ids if each in self._limits]
        if self._policy.applies_to(table):
            self._add_limits(table, before)
        for each in ids:
            for meter in self._meters.get(each, {}).values():
                self._connect(meter)

    def _add_limits(self, table: Table, before: list[_Limits]) -> None:
        """Create the limits of a table and its global indexes. Buckets from `before` are reused, with their balance."""
        policy, partitions = self._policy, self._topology.partitions_of(table.id)
        buckets = {bucket.name: bucket for each in before for shared in each.shared.values() for bucket in shared}
        on_demand, share = table.billing == "PAY_PER_REQUEST", self._first_share(partitions)
        for index in (None, *table.global_indexes):  # None stands for the table itself
            table_id, index_name = (index.table, index.name) if index else (table.id, "")
            limits = self._limits[table_id] = _Limits(table, partitions)
            for direction in DIRECTIONS:
                hot = Throttle(table.name, direction, "KeyRangeThroughput", on_demand, index_name)
                limits.hot_partition[direction], limits.shared[direction] = failure_of(ThrottledError(hot)), {}
                for name, limit in (
                    (f"table {table_id} {direction}", policy.table_limit(table, index, direction)),
                    (f"account {table.id} {direction}", policy.account_limit(table, direction)),
                ):
                    if limit is not None:
                        bucket = buckets[name] = self._bucket(buckets.get(name), limit, name, share)
                        throttle = Throttle(table.name, direction, limit.cause, on_demand, index_name)
                        limits.shared[direction][bucket] = failure_of(ThrottledError(throttle))
                        self.usages[table_id].of(direction).throttled.setdefault(limit.cause, 0)
                # Prometheus's rate() would miss the first events of a new series.
                self.usages[table_id].of(direction).throttled.setdefault(hot.cause, 0)

    def _first_share(self, partitions: tuple[Partition, ...]) -> float:
        """The share until auto-admin grants one: the part of the table that this node is meant to lead."""
        leaders = [partition.replica(partition.preferred_leader) for partition in partitions]
        return max(1, sum(place is not None and place.node == self._node for place in leaders)) / max(1, len(leaders))

    def _bucket(self, bucket: Bucket | None, limit: Limit, name: str, share: float) -> Bucket:
        """Return `bucket` with its limit updated, or a new one if it is None. One with a `name` is shared."""
        if bucket is None:
            on_use = self._on_bucket_use if name else None
            bucket = Bucket(limit, self._policy.initial_burst_seconds, self._now(), name, on_use)
        elif bucket.limit != limit:
            bucket.set_limit(limit, self._now())
        if not bucket.has_budget:
            bucket.set_share(share)
        return bucket

    def _connect(self, meter: PartitionMeter) -> None:
        """Give a meter its table's current buckets."""
        limits = self._limits.get(meter.table)
        meter.throttles = limits is not None
        for direction, gate in zip(DIRECTIONS, (meter.reads, meter.writes), strict=True):
            if limits is None:
                gate.buckets, gate.own = {}, None
                continue
            name, share = "", 1.0
            if direction == "Write" and meter.table != limits.table.id:
                # An index partition's own write bucket is shared, since all leaders of the base table charge it.
                name, share = f"partition {meter.partition}", self._first_share(limits.partitions)
            gate.own = self._bucket(gate.own, self._policy.partition_limit(direction), name, share)
            gate.buckets = {**limits.shared[direction], gate.own: limits.hot_partition[direction]}

    def _index_gate(self, table: int, key: bytes) -> CapacityGate | None:
        try:
            return self.of(self._topology.partition_for(table, key).id, table).writes
        except LookupError:
            return None
