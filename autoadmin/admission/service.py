"""Answers the nodes' usage reports with budgets, and routers' questions for hot keys.

Storage nodes report the capacity units that they have served or throttled (*refused*), with samples of the keys. A
*budget* is a node's allowance from a token bucket that several nodes share. The same reports feed `loads`, which
decides on splits and moves, and `consumption`, which drives auto scaling. A *collection* is all items with one
partition key.
"""

from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from trizone.autoadmin.admission.budgets import Budgets
from trizone.autoadmin.admission.consumption import Consumption, Rates
from trizone.autoadmin.admission.loads import Loads
from trizone.autoadmin.admission.recorder import LoadRecorder
from trizone.autoadmin.executor import Control
from trizone.cluster.catalog.topology import Partition
from trizone.cluster.load import Weights
from trizone.cluster.monitoring.hot_keys import CAPACITY_STEP_SECONDS
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import admission_pb2

EXPIRE_SECONDS: Final = 10.0
HOT_KEYS: Final = 10
BUSIEST_PARTITIONS: Final = 500


class Admission:
    """Serves Admin/Usage and Admin/HotKeys. It keeps no durable state: each new leader of auto-admin starts empty."""

    def __init__(self, control: Control, clock: Clock) -> None:
        self._control = control
        self._clock = clock
        self._reset()
        control.on_role(self._reset)

    def _reset(self) -> None:
        self._expired_at = self._clock.boottime()
        self._budgets = Budgets()
        self.loads = Loads()
        self.recorder = LoadRecorder(self.loads, self._control.situation)
        self.consumption = Consumption(self._expired_at)
        # Finer series for `hot_keys`. What `Consumption` calls a minute lasts only `CAPACITY_STEP_SECONDS` in them.
        self._recently_consumed = Consumption(self._expired_at, CAPACITY_STEP_SECONDS)
        self._recently_refused = Consumption(self._expired_at, CAPACITY_STEP_SECONDS)

    async def usage(self, message: bytes) -> bytes:
        """Serve Admin/Usage: record a node's report, and reply with a budget for each bucket in it."""
        report, now = admission_pb2.UsageReport.FromString(message), self._clock.boottime()
        if report.cluster_id != self._control.topology.cluster_id:
            return b""
        for usage in report.partitions:
            is_follower = bool(usage.read.consumed) and self._control.view.follows(report.node, usage.partition)
            self.loads.add(usage, now, is_follower=is_follower)
            self.consumption.add(usage.table, usage.read.consumed, usage.write.consumed, now)
            self._recently_consumed.add(usage.table, usage.read.consumed, usage.write.consumed, now)
            self._recently_refused.add(usage.table, usage.read.refused, usage.write.refused, now)
        budgets = [self._budgets.grant(report.node, bucket, now) for bucket in report.buckets]
        return admission_pb2.UsageReply(budgets=budgets).SerializeToString()

    async def hot_keys(self, message: bytes) -> bytes:
        """Serve Admin/HotKeys: reply with a table's busiest and most throttled keys, and its recent rates.

        It includes partitions that have split lately, as their load still decays.
        """
        request, now = admission_pb2.HotKeysRequest.FromString(message), self._clock.boottime()
        topology = self._control.topology
        if request.cluster_id != topology.cluster_id:
            return b""
        loads = [self.loads.of(each.id, now) for each in topology.partitions.values() if each.table == request.table]
        # The weights of busy keys are shares of their partition's `traffic`. Those of throttled keys are rates already.
        return admission_pb2.HotKeysReply(
            collections=_hottest((load.collections, load.traffic) for load in loads),
            items=_hottest((load.items, load.traffic) for load in loads),
            throttled_collections=_hottest((load.throttled_collections, 1.0) for load in loads),
            throttled_items=_hottest((load.throttled_items, 1.0) for load in loads),
            consumed=_unit_rates(self._recently_consumed.minutes(request.table, now)),
            refused=_unit_rates(self._recently_refused.minutes(request.table, now)),
            traffic=sum(load.traffic for load in loads),
        ).SerializeToString()

    def hottest_shares(self) -> list[tuple[Partition, float]]:
        """The busiest partitions, each with the share of its hottest partition key."""
        loads, partitions = self.loads.all(self._clock.boottime()), self._control.topology.partitions
        busiest = sorted(loads.keys() & partitions.keys(), key=lambda each: -loads[each].traffic)[:BUSIEST_PARTITIONS]
        return [(partitions[each], self.loads.hottest_share(each)) for each in busiest]

    def expire(self) -> None:
        """Forget what is idle or deleted. Call it periodically."""
        now = self._clock.boottime()
        if now - self._expired_at >= EXPIRE_SECONDS:
            self._expired_at = now
            self._budgets.expire(now)
            self.loads.expire(now)
            self.loads.keep_only(self._control.topology.partitions)
            for each in (self.consumption, self._recently_consumed, self._recently_refused):
                each.keep_only(self._control.topology.tables)


def _unit_rates(steps: Iterable[Rates]) -> list[admission_pb2.UnitRates]:
    return [admission_pb2.UnitRates(read=read, write=write) for read, write in steps]


def _hottest(partitions: Iterable[tuple[Weights, float]]) -> admission_pb2.Samples:
    """Return the heaviest keys overall, given each partition's (key, weight) pairs and a factor to scale them by."""
    sums: defaultdict[bytes, float] = defaultdict(float)
    for weights, factor in partitions:
        for key, weight in weights:
            sums[key] += weight * factor
    keys = sorted(sums, key=lambda key: -sums[key])[:HOT_KEYS]
    return admission_pb2.Samples(keys=keys, weights=[sums[key] for key in keys])
