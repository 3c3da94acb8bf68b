"""Stacks with strongly consistent global tables."""

import pytest

from tests.integration.stacks.driver import ITEM
from tests.support.samples.stacks import RECOVERY, strong_table, table
from tests.support.waiting import eventually
from trizone import Cluster

pytestmark = pytest.mark.slow
THERE, THIRD = "us-east-2", "us-west-2"
ALONE = strong_table(MultiRegionConsistency=None)
GLOBAL_MEMBERS = {"MultiRegionConsistency", "Replicas", "GlobalTableWitnesses"}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(other_regions=[THERE, THIRD], lazy_partitions=False) as running:
        yield running


def is_gone(cluster, name):
    return eventually(lambda: name not in cluster.client(region=THERE).list_tables()["TableNames"])


@pytest.mark.parametrize("resource", [strong_table(THERE, THIRD), strong_table(THERE, witness=THIRD, each=RECOVERY)])
def test_a_strong_table_is_created_and_deleted(stack, cluster, resource):
    assert (stack.deploy(Orders=resource), stack.deploy(Orders=resource)) == ("CREATE_COMPLETE", "unchanged")
    name = stack.fill()
    assert (stack.table()["MultiRegionConsistency"], "StreamSpecification" in stack.table()) == ("STRONG", False)
    assert cluster.client(region=THERE).scan(TableName=name, ConsistentRead=True)["Items"] == [ITEM]
    assert (stack.delete(), stack.tables()) == ("DELETE_COMPLETE", [])
    is_gone(cluster, name)


def test_an_update_makes_an_empty_table_strong_and_another_keeps_its_items_here(stack, cluster):
    stack.deploy(Orders=ALONE)
    assert stack.deploy(Orders=strong_table(THERE, witness=THIRD)) == "UPDATE_COMPLETE"
    assert stack.table()["GlobalTableWitnesses"] == [{"RegionName": THIRD, "WitnessStatus": "ACTIVE"}]
    name = stack.fill()
    assert stack.deploy(Orders=ALONE) == "UPDATE_COMPLETE"
    assert (GLOBAL_MEMBERS & stack.table().keys(), stack.items(name)) == (set(), [ITEM])
    is_gone(cluster, name)
    assert stack.deploy(Orders=strong_table(THERE, THIRD)) == "UPDATE_ROLLBACK_COMPLETE"
    assert (GLOBAL_MEMBERS & stack.table().keys(), stack.items(name)) == (set(), [ITEM])


def test_a_stream_that_comes_with_the_dissolving_gets_its_tags(stack, cluster):
    stack.deploy(Orders=strong_table(THERE, witness=THIRD))
    tags = [{"Key": "team", "Value": "shop"}]
    streamed = strong_table(
        MultiRegionConsistency=None,
        StreamSpecification={"StreamViewType": "KEYS_ONLY"},
        each={"ReplicaStreamSpecification": {"Tags": tags}},
    )
    assert stack.deploy(Orders=streamed) == "UPDATE_COMPLETE"
    assert cluster.client().list_tags_of_resource(ResourceArn=stack.table()["LatestStreamArn"])["Tags"] == tags


def test_a_rollback_dissolves_the_table_that_it_made_strong(stack, cluster, refuse):
    stack.deploy(Orders=ALONE)
    refuse("CreateTable")
    later = table(policies={"DependsOn": "Orders"})
    streamed = strong_table(THERE, witness=THIRD, StreamSpecification={"StreamViewType": "KEYS_ONLY"})
    assert stack.deploy(Orders=streamed, Later=later) == "UPDATE_ROLLBACK_COMPLETE"
    assert not {*GLOBAL_MEMBERS, "StreamSpecification"} & stack.table().keys()
    is_gone(cluster, stack.fill())


def test_a_table_of_the_same_name_in_another_region_is_left_alone(stack, cluster):
    there = cluster.client(region=THERE)
    there.create_table(**{name: value for name, value in table(TableName=stack.name)["Properties"].items() if value})
    assert stack.deploy(Orders=strong_table(THERE, THIRD, TableName=stack.name)) == "ROLLBACK_COMPLETE"
    assert (stack.tables(), there.describe_table(TableName=stack.name)["Table"]["TableStatus"]) == ([], "ACTIVE")


def test_an_update_that_fails_elsewhere_has_not_dissolved_the_table(stack, refuse):
    stack.deploy(Orders=strong_table(THERE, THIRD))
    stack.fill()
    refuse("STANDARD_INFREQUENT_ACCESS")
    changed = strong_table(MultiRegionConsistency=None, each={"TableClass": "STANDARD_INFREQUENT_ACCESS"})
    assert stack.deploy(Orders=changed) == "UPDATE_ROLLBACK_COMPLETE"
    assert stack.table()["MultiRegionConsistency"] == "STRONG"
