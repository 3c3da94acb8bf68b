"""When auto-admin orders splits, and how it records them. The nodes are reports written by the tests."""

import msgspec
import pytest

from tests.support.samples.autoadmin import create, nodes, sample_catalog, sample_table
from trizone.autoadmin.admission.loads import Loads
from trizone.autoadmin.catalog import changes
from trizone.autoadmin.catalog.actions import AddReplica
from trizone.autoadmin.catalog.membership import with_draining
from trizone.autoadmin.catalog.recorded_load import RecordedLoad, RecordedRate, recorded_load, with_recorded_load
from trizone.autoadmin.plans.planner import initial_partitions, plan_repairs
from trizone.autoadmin.plans.situation import Rules, Situation
from trizone.autoadmin.plans.view import View
from trizone.autoadmin.splits import outcomes
from trizone.autoadmin.splits.heat import heat_cut, why_no_cut
from trizone.autoadmin.splits.orders import WantedSplit, hash_width, with_requested_split, with_split_orders
from trizone.autoadmin.splits.triggers import SplitTriggers
from trizone.cluster.catalog.jobs import JOBS
from trizone.cluster.catalog.splits import split_summary
from trizone.cluster.catalog.topology import PartitionState
from trizone.cluster.configuration import read_settings
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.ledger import ledger_table
from trizone.cluster.load import Load
from trizone.cluster.runtime.cpu import CpuTimes
from trizone.cluster.settings import AutoAdminSettings
from trizone.cluster.wire import admin_pb2, admission_pb2, node_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Throughput


def key(first, sort=b""):
    return bytes([first]) + bytes(15) + sort


class Plane:
    """A catalog with table 1 in partition 1. `extra` adds members to the reports of a partition's replicas."""

    def __init__(self, leaders="spread", per_zone=1, settings=(), **table):
        table = msgspec.structs.replace(sample_table(billing="PAY_PER_REQUEST"), **table)
        self.catalog = create(sample_catalog(nodes(per_zone)), table, 1)
        self.apply(changes.with_active_tables(self.catalog, [1]))
        self.rules, self.loads, self.now = Rules(leaders=leaders), Loads(), 1
        self.triggers = SplitTriggers(AutoAdminSettings(cluster_id="c", data="d", **dict(settings)))
        self.extra, self.cpu = {}, {}

    @property
    def topology(self):
        return self.catalog.topology

    def apply(self, change):
        self.catalog = self.catalog.after(change) if change else self.catalog

    def view(self):
        view = View()
        for node in self.topology.nodes:
            report = node_pb2.Report(node={"node": node}, disk_free=1 << 50, **self.cpu.get(node, {}))
            for each in self.topology.partitions.values():
                if place := each.replica_on(node):
                    leads = {"role": "leader", "serving": True} if place.replica == each.preferred_leader else {}
                    members = {"voters": each.founders, "membership_version": 1, **self.extra.get(each.id, {})}
                    report.replicas.add(partition=each.id, replica=place.replica, **leads, **members)
            view = view.with_report(report, self.now)
        return view

    def situation(self):
        return Situation.of(self.topology, self.view(), self.now, self.rules)

    def order(self, partition=1, cut=key(128)):  # noqa: B008
        wanted = WantedSplit(self.topology.partitions[partition], "request", cut, f"j{partition}")
        self.apply(with_split_orders(self.catalog, [wanted], self.now))
        return self.topology.partitions[partition]

    def seal(self, parent):
        split = parent.split
        members = [
            {"node": place.node, "left": split.right + 1 + n, "right": split.right + 4 + n}
            for n, place in enumerate(parent.replicas)
        ]
        ids = {"cut": split.cut or key(128), "left": split.left, "right": split.right}
        self.extra[parent.id] = {"split": {"split": ids, "sealed_at": 9, "members": members}}
        self.apply(outcomes.with_seals(self.catalog, self.situation(), self.now))
        return self.topology.partitions[split.left], self.topology.partitions[split.right]

    def progress(self, **report):
        self.extra[1] = {"split": {"split": {"left": self.topology.partitions[1].split.left}, **report}}
        self.apply(outcomes.with_split_progress(self.catalog, self.view(), self.now, 60))
        return JOBS.get(self.topology.records, "j1")

    def run(self, seconds, writes=()):
        """Write these units a second to each key, and carry out all splits. Returns the counts by cause."""
        for self.now in range(self.now + 2, self.now + seconds + 1, 2):  # noqa: B020
            for each in self.topology.partitions_of(1):
                if own := {row: 2 * units for row, units in dict(writes).items() if row in each.keys}:
                    traffic = {"consumed": sum(own.values()), "samples": {"keys": own, "weights": own.values()}}
                    self.loads.add(admission_pb2.PartitionUsage(partition=each.id, write=traffic), self.now)
            wanted = self.triggers.wanted(self.situation(), self.loads, self.now)
            self.apply(with_split_orders(self.catalog, wanted, self.now))
            for each in wanted:
                self.seal(self.topology.partitions[each.partition.id])
        return split_summary(self.topology).counts


def leader_node(partition):
    return partition.replica(partition.preferred_leader).node


@pytest.mark.parametrize(("leaders", "leader_nodes"), [("spread", 2), ("gathered", 1)])
def test_a_seal_replaces_the_parent_by_its_children_in_one_change(leaders, leader_nodes):
    plane = Plane(leaders)
    parent = plane.order()
    left, right = plane.seal(parent)
    assert plane.topology.version == parent.version + 1
    assert plane.topology.partitions_of(1) == (left, right)
    assert (left.low, left.high, right.low, right.high) == (parent.low, key(128), key(128), parent.high)
    assert len({leader_node(left), leader_node(right)}) == leader_nodes
    assert plane.catalog.counters.replica > max(right.founders)


def test_a_blocked_split_says_why_and_fails_but_a_late_seal_still_counts():
    plane = Plane()
    parent = plane.order()
    assert plane.progress(done=1, total=4).fraction == 0.25
    job = plane.progress(obstacle="No room.")
    assert (job.state, job.note) == ("RUNNING", "No room.")
    plane.now += 60
    assert plane.progress(obstacle="No room.").state == "FAILED"
    assert plane.topology.partitions[1].split is None
    plane.seal(parent)
    assert JOBS.get(plane.topology.records, "j1").state == "COMPLETED"


def test_a_request_is_idempotent():
    plane, request = Plane(), admin_pb2.SplitRequest(job="j", table=1)
    plane.apply(with_requested_split(plane.catalog, plane.view(), request, 0))
    assert with_requested_split(plane.catalog, plane.view(), request, 0) is None
    with pytest.raises(ApiError, match="already splitting"):
        with_requested_split(plane.catalog, plane.view(), admin_pb2.SplitRequest(job="k", table=1), 0)


def test_sealed_partitions_are_dropped_ancestors_first():
    plane = Plane()
    left, _ = plane.seal(plane.order())
    plane.seal(plane.order(left.id, key(64)))
    plane.extra[left.id]["split"]["retirable"] = True
    assert outcomes.without_retired_parents(plane.catalog, plane.view()) is None
    plane.extra[1]["split"]["retirable"] = True
    for expected in (1, left.id):
        change = outcomes.without_retired_parents(plane.catalog, plane.view())
        assert [(each.id, each.state) for each in change.update.partitions] == [(expected, PartitionState.DROPPED)]
        plane.apply(change)


def test_deleting_a_table_drops_sealed_parents_and_cancels_splits():
    plane = Plane()
    left, _ = plane.seal(plane.order())
    plane.order(left.id, key(64))
    plane.apply(changes.without_table(plane.catalog, "orders"))
    plane.apply(outcomes.with_split_progress(plane.catalog, plane.view(), 5, 60))
    assert {each.state for each in plane.topology.partitions.values()} == {PartitionState.DROPPED}
    assert JOBS.get(plane.topology.records, f"j{left.id}").state == "CANCELLED"


def test_a_drain_moves_sealed_parents_too():
    plane = Plane(per_zone=2)
    left, right = plane.seal(plane.order())
    plane.apply(with_draining(plane.catalog, left.replicas[2].node, draining=True))
    (action,) = filter(None, plan_repairs(plane.topology, plane.view(), plane.now, plane.rules))
    assert {step.partition for step in action.steps if isinstance(step, AddReplica)} == {1, left.id, right.id}


@pytest.mark.parametrize(("size", "items", "counts"), [(999, 9, {}), (1_000, 9, {"size": 1}), (5_000, 1, {})])
def test_size_splits_a_partition_beyond_the_tables_maximum(size, items, counts):
    plane = Plane(settings={"partition_bytes": 1_000, "partitions_per_table_max": 1})
    plane.extra[1] = {"size": size, "items": items}
    assert plane.run(4) == counts


def test_a_failed_split_is_ordered_again_only_after_the_interval():
    plane = Plane(settings={"partition_bytes": 1})
    plane.extra[1] = {"size": 5, "items": 5}
    assert [len(plane.triggers.wanted(plane.situation(), plane.loads, now)) for now in (0, 59, 60)] == [1, 0, 1]


@pytest.mark.parametrize(
    ("table", "sixteenths"),
    [
        ({"warm_write": 5_000}, [2, 2, 4, 4, 4]),
        ({"warm_write": 10**9}, [2] * 8),
        ({"billing": "PROVISIONED", "throughput": Throughput(6_000, 5)}, [8, 8]),
        ({"warm_read": 12_000, "warm_write": 4_000}, [16]),
        ({"on_demand_switches": (1.0,), "throttling": "on"}, [4] * 4),
    ],
)
def test_throughput_halves_the_widest_ranges(table, sixteenths):
    plane = Plane(settings={"partitions_per_table_max": 8}, **table)
    plane.run(20)
    assert sorted(hash_width(each) >> 124 for each in plane.topology.partitions_of(1)) == sixteenths


TWENTY_KEYS = {key(10 + n): 50 for n in range(20)}


def test_heat_splits_at_the_median_of_the_load_after_a_minute_near_the_limit():
    plane = Plane(throttling="on")
    assert plane.run(90, TWENTY_KEYS) == {}
    assert plane.run(210, TWENTY_KEYS) == {"heat": 1}
    assert plane.topology.partitions_of(1)[1].low == key(20)


def test_demand_that_the_table_itself_refuses_splits_nothing():
    assert Plane(throttling="on", billing="PROVISIONED", throughput=Throughput(5, 5)).run(200, TWENTY_KEYS) == {}


def test_a_hot_key_loses_its_neighbours_and_is_then_reported():
    plane = Plane(throttling="on")
    assert plane.run(400, {key(7): 1_500, key(9): 150, key(10): 150}) == {"heat": 1}
    assert list(plane.triggers.unsplittable.values()) == [f"one item (key hash {key(7).hex()}) has 100% of the load"]
    plane.run(100)
    assert not plane.triggers.unsplittable


@pytest.mark.parametrize(
    ("leaders", "busy", "spare", "splits"),
    [("spread", 0.9, 0.6, True), ("spread", 0.5, 0.6, False), ("spread", 0.9, 0.1, False), ("gathered", 1, 1, False)],
)
def test_without_throttling_only_a_shortage_of_cpu_splits(leaders, busy, spare, splits):
    plane, (first, _, last) = Plane(leaders), nodes()
    plane.cpu = {first.id: {"cpu_busy": busy}, last.id: {"cpu_spare": spare}}
    assert plane.run(110, TWENTY_KEYS) == ({"cpu": 1} if splits else {})
    assert leader_node(plane.topology.partitions_of(1)[-1]) == (last if splits else first).id


@pytest.mark.parametrize(("is_full", "counts"), [(False, {"cpu": 1}), (True, {})])
def test_a_node_without_a_replica_can_have_the_spare_cpu(is_full, counts):
    plane = Plane(per_zone=2)
    plane.cpu = {1: {"cpu_busy": 0.9}, 4: {"cpu_spare": 0.9, "short_of_space": is_full}}
    assert not plane.topology.partitions[1].replica_on(4)
    assert plane.run(110, TWENTY_KEYS) == counts


def test_children_share_their_parent_s_recorded_load():
    plane = Plane()
    plane.apply(with_recorded_load(plane.catalog, RecordedLoad({1: RecordedRate(80, 20)})))
    left, right = plane.seal(plane.order())
    assert recorded_load(plane.topology).rates == dict.fromkeys((left.id, right.id), RecordedRate(40, 10))


@pytest.mark.parametrize(
    ("times", "use"), [((2, 1, 0, 4), (0.5, 0.5)), ((2, 0.5, 0.5, 0), (0.25, 0)), ((2, 1, 2, 0), (1, 0))]
)
def test_spare_cpu_needs_an_idle_core_and_waiting_counts_as_busy(times, use):
    assert CpuTimes(*times).use_since(CpuTimes(0, 0, 0, 0)) == use


@pytest.mark.parametrize(("whole", "rising", "reason"), [(True, 0.0, "local indexes"), (False, 0.9, "only rise")])
def test_a_collection_is_cut_unless_that_is_forbidden_or_useless(whole, rising, reason):
    rows = tuple((key(5, bytes([sort])), 0.25) for sort in b"abcd")
    load = Load(histogram=rows, items=rows, collections=((key(5), 1.0),))
    assert heat_cut(load, ALL_KEYS, whole_collections=False) == key(5, b"c")
    load = msgspec.structs.replace(load, rising=rising)
    assert heat_cut(load, ALL_KEYS, whole_collections=whole) is None
    assert reason in why_no_cut(load, whole_collections=whole)


@pytest.mark.parametrize(
    ("table", "explicit", "count"),
    [
        ({}, None, 3),
        ({"throttling": "on"}, None, 4),
        ({"throttling": "on"}, 3, 3),
        ({}, 500, 500),
        ({"warm_read": 30_000}, None, 10),
        ({"billing": "PROVISIONED", "throughput": Throughput(1, 10**12)}, None, 128),
    ],
)
def test_partitions_of_a_new_table(table, explicit, count):
    given = {"TRIZONE_PARTITIONS_PER_TABLE": str(explicit)} if explicit else {}
    settings = read_settings(AutoAdminSettings, [], {"TRIZONE_CLUSTER_ID": "c", "TRIZONE_DATA": "d", **given})
    topology = Plane(**table).topology
    assert initial_partitions(topology, settings, topology.table(1), None) == count


@pytest.mark.parametrize(
    ("given", "count"),
    [
        ({"leaders": "gathered"}, 1),
        ({}, 3),
        ({"partitions_per_table": 2}, 2),
        ({"partitions_per_table": 100}, 3),
        ({"partitions_per_throttled_table": 100, "partitions_per_provisioned_table": 100}, 3),
    ],
)
def test_partitions_of_a_new_ledger_or_other_internal_table(given, count):
    settings = AutoAdminSettings(cluster_id="c", data="d", **{"leaders": "spread"} | given)
    ledger = ledger_table(0.0)
    for topology in (Plane().topology, Plane(throttling="on").topology):
        for table in (ledger, msgspec.structs.replace(ledger, internal="triggers")):
            assert initial_partitions(topology, settings, table, None) == count


@pytest.mark.parametrize(
    ("settings", "counts"),
    [({}, {"cpu": 1}), ({"split_cpu_busy": 0.95}, {}), ({"split_interval": 200.0}, {}), ({"splits_at_once": 0}, {})],
)
def test_settings_hold_back_a_split(settings, counts):
    plane, (first, _, last) = Plane(settings=settings), nodes()
    plane.cpu = {first.id: {"cpu_busy": 0.9}, last.id: {"cpu_spare": 0.6}}
    assert plane.run(110, TWENTY_KEYS) == counts


def test_a_new_throttled_table_has_its_own_setting():
    settings = AutoAdminSettings(cluster_id="c", data="d", partitions_per_throttled_table=7)
    topologies = (Plane(throttling="on").topology, Plane().topology)
    assert [initial_partitions(each, settings, each.table(1), None) for each in topologies] == [7, 3]
