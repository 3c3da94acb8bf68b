"""The balancer's world with requests: partitions report their usage, and nodes the CPU that it takes."""

from collections import Counter

from tests.property.worlds.balancing import GB, World
from tests.support.samples.autoadmin import create, nodes, sample_catalog, sample_table
from trizone.autoadmin.admission.loads import Loads
from trizone.autoadmin.admission.recorder import LoadRecorder
from trizone.autoadmin.catalog.changes import with_active_tables, with_node
from trizone.autoadmin.plans.situation import Rules, Situation
from trizone.autoadmin.plans.view import View
from trizone.cluster.wire import admission_pb2

READ_S, WRITE_S, LEADER_WRITE_S = 1e-4, 2.5e-4, 2e-4
"""The CPU for a unit. On purpose, these are not in the proportions that the planner assumes."""


class BusyWorld(World):
    """Three zones of `per_zone` nodes, with even bytes and counts. `rates` has (reads, writes) by partition."""

    def __init__(self, random, partitions, per_zone=2, leaders="spread"):
        self.random = random
        self.rules = Rules(leaders=leaders)
        self.catalog = create(sample_catalog(nodes(per_zone)), sample_table(), partitions, leaders)
        self._take(with_active_tables(self.catalog, {1}))
        self._begin([GB] * partitions)
        self.rates, self.noise = {}, 0.0
        self.has_zones = False
        """Whether each replica serves a third of the reads."""
        self._leaders = {}
        self.reported = {}
        """By node: fields that replace those of its report."""
        self.fail_over()

    def fail_over(self):
        """Auto-admin forgets all but the catalog."""
        self.view, self._loads = View(), Loads()
        self._recorder = LoadRecorder(
            self._loads, lambda: Situation.of(self.catalog.topology, self.view, self.now, self.rules)
        )

    def add(self, place):
        self._take(with_node(self.catalog, place))

    def on(self, node):
        return [id_ for id_, partition in self.partitions.items() if partition.replica_on(node)]

    def led_by(self, node):
        return [id_ for id_, each in self.partitions.items() if each.replica(self._leader(each)).node == node]

    def demand(self):
        """The cores that each node would need."""
        cores = Counter()
        for id_, (reads, writes) in self.rates.items():
            partition, (_, voters) = self.partitions[id_], self._members[id_]
            shared, led = (reads / 3, 0) if self.has_zones else (0, reads)
            cores.update({partition.replica(voter).node: writes * WRITE_S + shared * READ_S for voter in voters})
            cores[partition.replica(self._leader(partition)).node] += led * READ_S + writes * LEADER_WRITE_S
        return cores

    def run(self, seconds):
        """Return the moves of replicas and leaders that are planned in this time."""
        self.moves, self.hints = [], []
        for _ in range(seconds // 2):
            self.now += 1
            for id_, rates in self.rates.items():
                read, write = ({"consumed": 2 * each * (1 + self.noise * self.random.uniform(-1, 1))} for each in rates)
                if self.has_zones:
                    read["consumed"] /= 3
                    for _ in range(2):
                        usage = admission_pb2.PartitionUsage(partition=id_, read=read)
                        self._loads.add(usage, self.now, is_follower=True)
                self._loads.add(admission_pb2.PartitionUsage(partition=id_, read=read, write=write), self.now)
            self._demand = self.demand()
            self.tick()
            self._take(self._recorder.change(self.catalog, self.now))
        return self.moves + self.hints

    def _leader(self, partition):
        _, voters = self._members[partition.id]
        candidates = (partition.preferred_leader, self._leaders.get(partition.id), *voters)
        self._leaders[partition.id] = next(each for each in candidates if each in voters)
        return self._leaders[partition.id]

    def _report(self, node, sizes):
        report = super()._report(node, sizes)
        report.cpu_busy = min(1.0, self._demand[node])
        report.cpu_spare = 1 - report.cpu_busy
        report.MergeFrom(type(report)(**self.reported.get(node, {})))
        return report
