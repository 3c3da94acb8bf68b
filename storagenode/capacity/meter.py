"""Charges and throttles the requests of one partition. Pure.

The leader of a table's partition also charges the buckets of the global indexes that a write changes. So an index
throttles the write before it is accepted, and the index's own partitions accept every row.

A *gate* (`gate.py`) holds the counters of a partition's reads or writes, and maps each of their token buckets to the
failure that it causes. A bucket admits requests once the time is past its `empty_at`, and may go into debt.
`meters.py` sets the buckets, and `throttles` if the table has any.
"""

from collections.abc import Callable, Sequence
from random import Random
from weakref import ref

from trizone.cluster.cost import page_units, read_size
from trizone.cluster.wire import admission_pb2, storage_pb2
from trizone.storagenode.capacity.gate import CapacityGate
from trizone.storagenode.capacity.sampling import KeySampler
from trizone.storagenode.capacity.usage import Usage
from trizone.storagenode.state.writes.metering import CONDITION_FAILED, CONFLICT, WriteCost, WriteMeter


class PartitionMeter(WriteMeter):
    """The read gate and the write gate of one partition. It calls `on_use` when it has something to report.

    `index_gate(table, row key)` finds the write gate of a global index's partition, if the catalog has it.
    """

    def __init__(
        self,
        partition: int,
        table: int,
        usage: Usage,
        now: Callable[[], float],
        random: Random,
        on_use: Callable[[PartitionMeter], None],
        index_gate: Callable[[int, bytes], CapacityGate | None],
    ) -> None:
        myself = ref(self)  # a cycle would outlive the partition

        def used() -> None:
            if (meter := myself()) is not None:
                on_use(meter)

        self.partition, self.table, self.usage = partition, table, usage
        self._now = now
        self._index_gate = index_gate
        self._throttled_keys = KeySampler(random)
        self.reads = CapacityGate(usage.reads, self._throttled_keys, now, random, used)
        self.writes = CapacityGate(usage.writes, self._throttled_keys, now, random, used)
        self._page_units = 1.0

    def admit_page(self, query: storage_pb2.Query) -> storage_pb2.Failure | None:
        """Return the failure that throttles a page of a Query or Scan before it is read, or None.

        Its cost is not known yet, so a refusal counts that of the last page. A page that another partition began
        (`admitted`) and the service's own reads (`unmetered`) are never throttled.
        """
        bucket = self.reads.exhausted()
        if bucket is None or query.admitted or query.unmetered:
            return None
        return self.reads.refuse(bucket, query.after or query.start, self._page_units)

    def charge_page(self, query: storage_pb2.Query, reply: storage_pb2.QueryReply) -> None:
        """Charge a page, under the key at which it began."""
        if not query.unmetered:
            self._page_units = page_units(read_size(reply), reply.fetched_units, query.consistent)
            self.reads.charge(query.after or query.start, self._page_units)
            self.usage.returned_items += reply.count

    def admit(self, costs: Sequence[WriteCost], *, records_refusal: bool = True) -> storage_pb2.Failure | None:
        """Charge all of these writes, or none and return the failure that throttles them.

        Without `records_refusal`, a throttle is not counted, because the caller will ask again for the same writes.
        """
        if self.throttles:
            now, charges = self._now(), self._charges(costs)
            for gate, key, units in charges:
                for bucket in gate.buckets:
                    if now <= bucket.empty_at:
                        if not records_refusal:
                            return gate.buckets[bucket]
                        # Each write counts as refused once. If the gate is our own, `refuse` counts the first.
                        charged = [cost for cost in costs if cost.units]
                        for cost in charged[1:] if gate is self.writes else charged:
                            self.writes.count_refused(bucket, cost.key, cost.units)
                        return gate.refuse(bucket, key, units)
            for gate, _, units in charges:
                for bucket in gate.buckets:
                    bucket.spend(units, now)
        for cost in costs:
            if cost.units:
                self.writes.count(cost.key, cost.units)
        return None

    def charge_if_covered(self, keys: Sequence[bytes], units: Sequence[float]) -> bool:
        """Charge writes that cost nothing in indexes, if no bucket goes into debt. Return whether they were charged."""
        gate, total, now = self.writes, sum(units), self._now()
        if not all(bucket.covers(total, now) for bucket in gate.buckets):
            return False
        for bucket in gate.buckets:
            bucket.spend(total, now)
        gate.count_each(keys, units, total)
        return True

    def charge_promised(self, cost: WriteCost) -> None:
        """Charge a write that cannot be refused: an expiry, or a change from another region."""
        if self.throttles:
            now = self._now()
            for gate, _, units in self._charges((cost,)):
                for bucket in gate.buckets:
                    bucket.spend_promised(units, now)
        self.writes.count(cost.key, cost.units)

    def count_index_row(self, key: bytes, units: float) -> None:
        """Count a row of this global index. The base table's leader has already charged its buckets."""
        self.writes.count(key, units)

    def count_failure(self, error_type: str) -> None:
        """Count a failed condition or a transaction conflict."""
        self.usage.conditional_check_failed += error_type == CONDITION_FAILED
        self.usage.transaction_conflicts += error_type == CONFLICT

    def report(self, quota: int) -> admission_pb2.PartitionUsage:
        """The usage since the last report, with about `quota` keys of each kind."""
        return admission_pb2.PartitionUsage(
            partition=self.partition,
            table=self.table,
            read=self.reads.report(quota),
            write=self.writes.report(quota),
            throttled=self._throttled_keys.report(quota),
        )

    def _charges(self, costs: Sequence[WriteCost]) -> list[tuple[CapacityGate, bytes, float]]:
        """Each gate that the writes pass, with the row key and the units. The table comes before its indexes."""
        charges = []
        for cost in costs:
            if cost.units:
                charges.append((self.writes, cost.key, cost.units))
            for table, key, units in cost.index_rows:
                if (gate := self._index_gate(table, key)) is not None:
                    charges.append((gate, key, units))
        return charges
