"""Warm throughput rises with capacity and never falls. Expected values: DDB-TABLE-061 and 134."""

from typing import Any

import msgspec
import pytest

from tests.support.fakes.router_tables import UNITS, Catalog, ask, provisioned
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Index, KeySchema, Table, Throughput

BY_G = Index("by_g", KeySchema(("g",)), "ALL", throughput=Throughput(5, 6), table=2)


def units(read: int, write: int) -> dict[str, int]:
    return {"ReadCapacityUnits": read, "WriteCapacityUnits": write}


def start() -> Table:
    types: dict[str, Any] = {"pk": "S", "sk": "S", "g": "S"}
    return provisioned(attribute_types=types, global_indexes=(BY_G,))


async def warmth_after(catalog: Catalog, **members: Any) -> list[tuple[int, int]]:
    """Of the table and its index, after an update."""
    await ask("UpdateTable", {"TableName": "abc", **members}, catalog)
    shown = (await ask("DescribeTable", {"TableName": "abc"}, catalog))["Table"]
    warmth = [each["WarmThroughput"] for each in (shown, *shown["GlobalSecondaryIndexes"])]
    return [(each["ReadUnitsPerSecond"], each["WriteUnitsPerSecond"]) for each in warmth]


async def test_it_follows_capacity_upwards_only() -> None:
    catalog = Catalog(start())
    assert await warmth_after(catalog, ProvisionedThroughput=units(9, 7)) == [(9, 7), (5, 6)]
    assert await warmth_after(catalog, ProvisionedThroughput=units(2, 8)) == [(9, 8), (5, 6)]
    index = [{"Update": {"IndexName": "by_g", "ProvisionedThroughput": units(1, 1)}}]
    assert await warmth_after(catalog, GlobalSecondaryIndexUpdates=index) == [(9, 8), (5, 6)]


async def test_that_of_on_demand_tables_stays_when_they_are_provisioned() -> None:
    catalog = Catalog(start())
    assert await warmth_after(catalog, BillingMode="PAY_PER_REQUEST") == [(12_000, 4_000)] * 2
    back = {
        "BillingMode": "PROVISIONED",
        "ProvisionedThroughput": UNITS,
        "GlobalSecondaryIndexUpdates": [{"Update": {"IndexName": "by_g", "ProvisionedThroughput": UNITS}}],
    }
    assert await warmth_after(catalog, **back) == [(12_000, 4_000)] * 2
    with pytest.raises(ApiError, match="decreasing WarmThroughput is not supported"):
        await warmth_after(catalog, WarmThroughput={"ReadUnitsPerSecond": 11_999})


async def test_a_ceiling_that_is_taken_away_is_not_shown() -> None:
    index = msgspec.structs.replace(BY_G, throughput=Throughput())
    catalog = Catalog(msgspec.structs.replace(start(), billing="PAY_PER_REQUEST", global_indexes=(index,)))
    for ceilings, shown in (
        ({"MaxReadRequestUnits": 9, "MaxWriteRequestUnits": 8}, {"MaxReadRequestUnits": 9, "MaxWriteRequestUnits": 8}),
        ({"MaxReadRequestUnits": -1}, {"MaxWriteRequestUnits": 8}),
        ({"MaxWriteRequestUnits": -1}, None),
    ):
        await ask("UpdateTable", {"TableName": "abc", "OnDemandThroughput": ceilings}, catalog)
        table = (await ask("DescribeTable", {"TableName": "abc"}, catalog))["Table"]
        assert table.get("OnDemandThroughput") == shown


@pytest.mark.parametrize("member", ["ReadUnitsPerSecond", "WriteUnitsPerSecond"])
async def test_it_has_the_upper_bound_of_provisioned_capacity(member: str) -> None:
    warm = {"WarmThroughput": {member: 10**12 + 1}}
    new = {
        "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}],
        "BillingMode": "PAY_PER_REQUEST",
    }
    for operation, members in (
        ("CreateTable", new | warm),
        ("UpdateTable", warm),
        ("UpdateTable", {"GlobalSecondaryIndexUpdates": [{"Update": {"IndexName": "by_g", **warm}}]}),
    ):
        with pytest.raises(ApiError, match=f"{member} is out of bounds"):
            await ask(operation, {"TableName": "abc", **members}, Catalog(start()))
    assert 10**12 in (await warmth_after(Catalog(start()), WarmThroughput={member: 10**12}))[0]
