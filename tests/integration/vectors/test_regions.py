"""Vector indexes of global tables: every region builds its own, and an older one gets none."""

import pytest

from tests.integration.backups.calls import refusal
from tests.integration.regions.calls import add, is_joined
from tests.integration.regions.linked import Regions
from tests.integration.regions.strong_calls import HERE, REGIONS, THERE, THIRD, shown, updates
from tests.integration.vectors.indexes import TENANT, await_counts, described, index, item, nearest, new_table
from tests.support.waiting import eventually

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def regions(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch, Regions(tmp_path_factory.mktemp("regions"), *REGIONS) as running:
        patch.setattr("trizone.autoadmin.index_delay.ALLOCATION_S", 0)
        yield running


@pytest.fixture(scope="module")
def clients(regions):
    return [regions.client(region) for region in REGIONS]


def join(clients, table, *, is_strong=False):
    """Returns the clients of the table's regions."""
    here, there, _ = clients
    if is_strong:
        here.update_table(TableName=table, **updates("Create", THERE, THIRD))
        eventually(lambda: shown(here, table) == ("STRONG", {THERE: "ACTIVE", THIRD: "ACTIVE"}), "it is strong")
        return clients
    add(here, table, THERE)
    eventually(lambda: is_joined(here, table, THERE) and is_joined(there, table, HERE), "it is global")
    return [here, there]


def create(client, table, element, **types):
    definitions = [{"AttributeName": name, "AttributeType": kind} for name, kind in types.items()]
    members = {"AttributeDefinitions": definitions} if definitions else {}
    client.update_table(TableName=table, VectorIndexUpdates=[{"Create": element}], **members)


def delete(client, table, name="near"):
    client.update_table(TableName=table, VectorIndexUpdates=[{"Delete": {"IndexName": name}}])


def test_a_new_replica_indexes_the_items_that_fit(clients):
    here, there, _ = clients
    table = new_table(here)
    for each in (item("a", 3, 4), item("b", 1, 2), item("long", 1, 2, 3)):
        here.put_item(TableName=table, Item=each)
    create(here, table, index())
    await_counts(here, table, near=2)
    join(clients, table)
    await_counts(there, table, near=2)
    assert nearest(there, table) == ["b", "a"]
    assert there.scan(TableName=table, ConsistentRead=True)["Count"] == 3


@pytest.mark.parametrize("is_strong", [False, True])
def test_indexes_come_and_go_in_all_regions(clients, is_strong):
    table = new_table(clients[0], index())
    here, there, *_ = members = join(clients, table, is_strong=is_strong)
    here.put_item(TableName=table, Item=item("a", 3, 4))
    written = there.put_item(TableName=table, Item=item("b", 1, 2), ReturnConsumedCapacity="INDEXES")
    assert written["ConsumedCapacity"]["VectorIndexes"] == {"near": {"VectorWriteRequestBytes": 1024}}
    assert "Invalid size" in refusal(there.put_item, TableName=table, Item=item("long", 1, 2, 3))
    create(there, table, index("wide", DistanceFunction="DOT_PRODUCT"))
    for client in members:
        await_counts(client, table, near=2, wide=2)
        assert nearest(client, table) == ["b", "a"]
    delete(here, table)
    for client in members:
        await_counts(client, table, wide=2)


@pytest.mark.parametrize(("dimensions", "kind", "found"), [(3, "S", ["c", "b"]), (2, "N", ["e", "d"])])
def test_an_index_that_is_made_again_while_the_link_is_cut_is_rebuilt(regions, clients, dimensions, kind, found):
    table = new_table(clients[0], index(SearchSchema=[TENANT]))
    here, there = join(clients, table)
    here.put_item(TableName=table, Item=item("a", 1, 2, tenant="1"))
    await_counts(there, table, near=1)
    regions.stop_replicator(HERE)
    try:
        delete(here, table)
        for each in (item("b", 4, 5, 6, tenant="1"), item("c", 1, 2, 3, tenant="1")):
            here.put_item(TableName=table, Item=each)
        for each in (item("d", 3, 4), item("e", 1, 2)):
            here.put_item(TableName=table, Item=each | {"tenant": {"N": "1"}})
        create(here, table, index(dimensions=dimensions, SearchSchema=[TENANT]), tenant=kind)
        await_counts(here, table, near=2)
    finally:
        regions.start_replicator(HERE)
    await_counts(there, table, near=2)
    assert described(there, table)["near"]["Dimensions"] == dimensions
    condition = {"SearchConditionExpression": "tenant = :t", "ExpressionAttributeValues": {":t": {kind: "1"}}}
    assert nearest(there, table, **condition) == found


def test_a_legacy_global_table_with_an_index_stays_on_demand(clients):
    here = clients[0]
    table = new_table(here, index())
    stream = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
    here.update_table(TableName=table, StreamSpecification=stream)
    here.create_global_table(GlobalTableName=table, ReplicationGroup=[{"RegionName": HERE}])
    change = {"GlobalTableBillingMode": "PROVISIONED", "GlobalTableProvisionedWriteCapacityUnits": 5}
    assert "PAY_PER_REQUEST tables" in refusal(here.update_global_table_settings, GlobalTableName=table, **change)
