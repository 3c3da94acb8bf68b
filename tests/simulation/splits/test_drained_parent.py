"""A node that is drained just after a split keeps the parent for as long as its children rely on it."""

from unittest.mock import patch

import pytest

from tests.simulation.checkers.replicas import describe
from tests.simulation.encryption.stories import take_keys
from tests.simulation.faults.members import change_node
from tests.simulation.harness.snapshot_cluster import run
from tests.simulation.splits.steps import active, filled, finished, leader, split
from tests.support.waiting import until
from trizone.cluster.wire import admin_pb2
from trizone.storagenode.replicas import registry
from trizone.storagenode.replicas.last_copies import ASK_INTERVAL_S
from trizone.storagenode.splits.release import Release


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("lacks_keys", [False, True])
@pytest.mark.parametrize("children_are", ["durable", "dropped"])
def test_the_parent_stays_until_its_children_are_durable_or_dropped(children_are, lacks_keys):
    async def story(made):
        async def secure(release, children, original=Release.secure):
            is_held = "durable" in held_up and any(each in member.hosted_all() for each in children)
            return not is_held and await original(release, children)

        def should_drop(hosted, partition, place, original=registry.should_drop):
            is_ordered = original(hosted, partition, place)
            if is_ordered and hosted in member.hosted_all():
                ordered.add(partition.id)
            return is_ordered and not ("dropped" in held_up and partition.parent == parent.id)

        made.cluster.keys.configured = lacks_keys
        parent, held_up, ordered = await filled(made), {"durable", "dropped"}, set()
        holders = (each for each in made.cluster.nodes if each.node.replicas.get(parent.id))
        member = next(each for each in holders if leader(made, parent) not in each.hosted_all())
        node = member.node
        with patch.object(Release, "secure", secure), patch.object(registry, "should_drop", should_drop):
            await split(made, parent)
            if lacks_keys:
                assert await until(lambda: node.replicas.get(parent.id).partition.split is not None)
                take_keys(made, member.name, node.replicas.get(parent.id))
                assert await until(lambda: node.replicas.get(parent.id).locked)
            assert await change_node(made, member.name, admin_pb2.NodeRequest.DRAIN)
            assert await until(lambda: parent.id in ordered), describe(made.cluster)
            assert not await until(lambda: node.replicas.get(parent.id) is None, 5 * ASK_INTERVAL_S)

            held_up.remove(children_are)
            if children_are == "durable":
                made.cluster.keys.cut_off.clear()
            node.registry.follow_again([each.id for each in active(made)])
            assert await until(lambda: node.replicas.get(parent.id) is None), describe(made.cluster)
        node.registry.follow_again([each.partition_id for each in member.hosted_all()])
        assert await until(lambda: not member.hosted_all()), describe(made.cluster)
        await finished(made, parent)

    run(1, story, zones=(2, 2, 2))
