"""The indexes of a global table of version 2017.11.29 follow its billing mode and write capacity."""

from functools import partial

import pytest

from tests.support.endpoint import VALIDATION, new_table, random_name, refused

PROVISIONED = {"GlobalTableBillingMode": "PROVISIONED", "GlobalTableProvisionedWriteCapacityUnits": 7}


@pytest.fixture
def update(client):
    """UpdateGlobalTableSettings for a new on-demand table with the index by-g."""
    name = random_name()
    keys = new_table("", "g:S")["KeySchema"]
    members = {
        "AttributeDefinitions": new_table("", "p:S", "g:S")["AttributeDefinitions"],
        "GlobalSecondaryIndexes": [{"IndexName": "by-g", "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}}],
        "StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
    }
    client.create_table(**new_table(name, "p:S", **members))
    client.get_waiter("table_exists").wait(TableName=name)
    client.create_global_table(GlobalTableName=name, ReplicationGroup=[{"RegionName": client.meta.region_name}])
    yield partial(client.update_global_table_settings, GlobalTableName=name)
    client.delete_table(TableName=name)


def index_writes(*units, name="by-g"):
    settings = [{"IndexName": name, "ProvisionedWriteCapacityUnits": each} for each in units]
    return {"GlobalTableGlobalSecondaryIndexSettingsUpdate": settings}


def index_units(response):
    [index] = response["ReplicaSettings"][0]["ReplicaGlobalSecondaryIndexSettings"]
    return index["ProvisionedReadCapacityUnits"], index["ProvisionedWriteCapacityUnits"]


def test_an_index_has_its_own_capacity_while_the_table_is_provisioned(update):
    assert index_units(update(**PROVISIONED, **index_writes(3))) == (3, 3)
    assert index_units(update(**index_writes(9))) == (3, 9)
    assert index_units(update(**PROVISIONED, **index_writes(9))) == (3, 9), "unchanged units are no error"
    assert index_units(update(GlobalTableBillingMode="PAY_PER_REQUEST")) == (0, 0)


def test_index_settings_must_fit_the_table(update):
    with refused(VALIDATION, "must be specified for index: by-g"):
        update(**PROVISIONED)
    with refused(VALIDATION, "PAY_PER_REQUEST"):
        update(**index_writes(3))
    with refused(VALIDATION, "Only one global secondary index update per index"):
        update(**PROVISIONED, **index_writes(3, 4))
    with refused("IndexNotFoundException", "by-h"):
        update(**PROVISIONED, **index_writes(3, name="by-h"))
