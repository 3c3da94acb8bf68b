"""A cluster as the balancer sees it: partitions with sizes, nodes with disks, and moves that take a while."""

from dataclasses import dataclass

from tests.support.samples.autoadmin import create, nodes, plan, sample_catalog, sample_table
from trizone.autoadmin.catalog.actions import AddReplica, ChangePartitions, PreferLeader
from trizone.autoadmin.catalog.changes import with_active_tables, with_node
from trizone.autoadmin.catalog.membership import with_draining
from trizone.autoadmin.plans.performing import perform
from trizone.autoadmin.plans.situation import Rules
from trizone.autoadmin.plans.view import View
from trizone.cluster.catalog.topology import NodePlace
from trizone.cluster.wire import node_pb2

GB = 10**9
ON_DISK = 2.5
"""Bytes on disk for each byte of items."""


@dataclass(eq=False)
class Volume:
    """A file system, of which other programs take `foreign` bytes."""

    size: int
    foreign: int = 0


class World:
    """Zone a has `count` nodes, of which `joining` begin empty. The other zones have one older node each."""

    def __init__(self, random, sizes, count, joining=0, rebuilds_at_once=4):
        self.random = random
        self.rules = Rules(rebuilds_at_once=rebuilds_at_once, leaders="gathered")
        self.zone = list(range(10, 10 + count))
        places = [NodePlace(node, f"z{node}", "us-east-1", "a", f"127.0.0.1:{node}") for node in self.zone]
        self.catalog = create(
            sample_catalog([*nodes(1, "bc"), *places[joining:]]), sample_table(), len(sizes), "gathered"
        )
        self._take(with_active_tables(self.catalog, {1}))
        for place in places[:joining]:
            self._take(with_node(self.catalog, place))
        self._begin(sizes)

    def _begin(self, sizes):
        self.sizes = dict(zip(self.partitions, sizes, strict=True))
        self.volumes = {}
        """By node. One without is of an older release, and reports ample free space."""
        self.jitter = 0.0
        self.silent = set()
        self.progress = 0.6
        """The chance that a move ends in a round."""
        self.moves, self.hints = [], []
        self.now, self.view = 0.0, View()
        self._members = {id_: (1, [each.replica for each in it.replicas]) for id_, it in self.partitions.items()}

    @property
    def partitions(self):
        return self.catalog.topology.partitions

    def held(self, node):
        """The sizes of the node's replicas."""
        return [self.sizes[id_] for id_, partition in self.partitions.items() if partition.replica_on(node)]

    def free(self, volume):
        data = sum(sum(self.held(node)) for node, each in self.volumes.items() if each is volume)
        return int(volume.size - volume.foreign - ON_DISK * data)

    def drain(self, node):
        self._take(with_draining(self.catalog, node, draining=True))

    def rest(self, quiet=5, rounds=600):
        """Run until nothing has been under way for `quiet` rounds."""
        calm = 0
        for _ in range(rounds):
            self.tick()
            calm = 0 if any(each.leaving or each.dropping for each in self.partitions.values()) else calm + 1
            if calm == quiet:
                return
        raise AssertionError(f"the moves do not stop: {self.moves[-10:]}")

    def tick(self):
        self.now += 1
        for id_, partition in self.partitions.items():
            version, voters = self._members[id_]
            wanted = [place.replica for place in partition.wanted_voters]
            if wanted != voters and self.random.random() < self.progress:
                self._members[id_] = version + 3, wanted
        sizes = {id_: int(size * (1 + self.jitter * self.random.uniform(-1, 1))) for id_, size in self.sizes.items()}
        for node in self.catalog.topology.nodes.keys() - self.silent:
            self.view = self.view.with_report(self._report(node, sizes), self.now)
        for action in plan(self.catalog.topology, self.view, self.now, self.rules):
            if isinstance(action, ChangePartitions):
                self.moves += [step for step in action.steps if isinstance(step, AddReplica)]
                self.hints += [step for step in action.steps if isinstance(step, PreferLeader)]
            self._take(perform(action, self.catalog))
        copying = [id_ for id_, it in self.partitions.items() if it.replicas[-1].replica not in self._members[id_][1]]
        assert len(copying) <= self.rules.rebuilds_at_once

    def _take(self, change):
        if change is not None:
            self.catalog = self.catalog.after(change)

    def _leader(self, partition):
        return partition.preferred_leader

    def _report(self, node, sizes):
        report = node_pb2.Report(node={"node": node}, disk_free=1 << 60)
        if (volume := self.volumes.get(node)) is not None:
            sharing = min(other for other, each in self.volumes.items() if each is volume)
            report.disk_free, report.disk_size, report.disk_id = max(0, self.free(volume)), volume.size, str(sharing)
        for id_, partition in self.partitions.items():
            report.dropped_replicas.extend(order.replica for order in partition.dropping if order.node == node)
            if (place := partition.replica_on(node)) is not None:
                version, voters = self._members[id_]
                leads = place.replica == self._leader(partition)
                report.replicas.add(
                    partition=id_,
                    replica=place.replica,
                    role="leader" if leads else "follower",
                    serving=leads,
                    size=sizes[id_] if place.replica in voters else 0,
                    membership_version=version,
                    voters=voters,
                )
        return report
