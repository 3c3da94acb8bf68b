"""A change of one partition costs a node's reports and catalog copy the work for that one."""

from dataclasses import replace
from unittest.mock import patch

import pytest

from tests.simulation.encryption.stories import follower_without_keys, tell
from tests.simulation.harness.snapshot_cluster import run
from tests.simulation.scenarios.splits import draw_plan, run_splits
from tests.simulation.scenarios.storm import Plan, run_storm
from tests.support.waiting import until
from trizone.cluster.catalog import convert
from trizone.cluster.catalog.encoder import CatalogEncoder
from trizone.cluster.catalog.topology import CatalogUpdate
from trizone.cluster.wire import common_pb2
from trizone.storagenode.control import replica_reports


def test_a_new_role_is_reported_at_once_and_new_items_with_the_next_scan():
    async def story(made):
        await made.start()
        node = made.cluster.nodes[0].node
        node.assembly.report_soon()
        before = {each.partition for each in node.assembly.control.reports.report().replicas if each.serving}
        leader = node.hosted(min(before))
        leader.raft.perform(leader.replica.elections.step_down(node.clock.boottime()))
        with patch.object(replica_reports, "replica_state", wraps=replica_reports.replica_state) as looked:
            after = {each.partition for each in node.assembly.control.reports.report().replicas if each.serving}
        assert (before - after, looked.call_count) == ({leader.partition_id}, 1)
        await made.write(12)
        assert await until(
            lambda: sum(each.items for each in node.assembly.control.reports.report().replicas) == 12, 1.5
        )

    with patch.object(replica_reports, "SCAN_ALWAYS_MAX", 0):
        run(1, story, partitions=6)


@pytest.mark.slow
@pytest.mark.parametrize(
    "play",
    [lambda: tell(follower_without_keys), lambda: run_storm(2, Plan()), lambda: run_splits(2, draw_plan(2))],
    ids=["fetches", "storm", "splits"],
)
def test_no_reported_state_changes_without_an_event(play):
    refresh, stale = replica_reports.ReplicaReports._refresh, []

    def checked(reports):
        refresh(reports)
        for hosted in reports._replicas:
            state = replica_reports.replica_state(hosted, reports._propagation.filled(hosted))
            if state != reports._states[hosted.partition_id]:
                stale.append((state, reports._states[hosted.partition_id]))

    with patch.object(replica_reports.ReplicaReports, "_refresh", checked):
        play()
    assert not stale


def test_the_catalog_copy_encodes_only_what_changed():
    async def story(made):
        await made.start()
        old, encoder = made.cluster.nodes[0].node.topology, CatalogEncoder()
        encoder.encode(old)
        first, second, *_ = old.partitions.values()
        changes = {"partitions": (replace(first, preferred_leader=0),), "removed_partitions": (second.id,)}
        new = old.with_update(CatalogUpdate(old.cluster_id, old.epoch, old.version, old.version + 1, **changes))
        with patch.object(convert, "partition_to_wire", wraps=convert.partition_to_wire) as encoded:
            copy = encoder.encode(new)
        assert encoded.call_count == 1
        assert common_pb2.CatalogUpdate.FromString(copy) == convert.update_to_wire(new.full())

    run(1, story, partitions=6)
