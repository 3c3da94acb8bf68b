"""Vector indexes in CreateTable, UpdateTable, DeleteTable and the overrides of a restore."""

from typing import Any
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from tests.support.fakes.router_tables import ALL, INVALID, UNITS, Catalog, ask, context, error, new, provisioned
from trizone.api.tables.index_updates import check_table_deletable
from trizone.cluster.catalog.jobs import JOBS, Job
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.definition.members import definition_of, index_of
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import KeyRefusal, Table
from trizone.router.apis.dynamodb.create_table import table_of
from trizone.router.backups.overrides import with_overrides

Json = dict[str, Any]
ON_DEMAND_ONLY = f"{INVALID}Vector indexes are only supported for PAY_PER_REQUEST tables"
ONLY_ONE = "LimitExceededException: Subscriber limit exceeded: Only 1 online index can be created or deleted"
IN_USE = "ResourceInUseException: Attempt to change a resource which is still in use: "
EXISTS = "ValidationException: Attempting to create an index which already exists"
PROJECTED = "Number of projected attributes in all indexes exceeds limit of 100, number of projected attributes:101"


def defined(*names: str, **types: str) -> Json:
    kinds = dict.fromkeys(names, "S") | types
    return {"AttributeDefinitions": [{"AttributeName": name, "AttributeType": kind} for name, kind in kinds.items()]}


def vector(name: str = "near", attribute: str = "v", hashes: str = "", filters: str = "", **members: Any) -> Json:
    """Each letter of `hashes` and `filters` is an attribute."""
    kinds = [(each, "INLINE_FILTER") for each in filters] + [(each, "HASH") for each in hashes]
    schema = [{"AttributeName": each, "SearchSchemaElementType": kind} for each, kind in kinds]
    space = {"VectorAttribute": {"AttributeName": attribute}, "Dimensions": 2, "DistanceFunction": "COSINE"}
    return {"IndexName": name, "Projection": ALL, **space, **({"SearchSchema": schema} if schema else {}), **members}


def secondary(name: str = "by_g", key: str = "g", **members: Any) -> Json:
    return {"IndexName": name, "KeySchema": [{"AttributeName": key, "KeyType": "HASH"}], "Projection": ALL, **members}


def including(count: int) -> Json:
    return {"Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": [f"n{at:02}" for at in range(count)]}}


def request(*indexes: Json, types: str = "", **members: Any) -> Json:
    return new(VectorIndexes=list(indexes), **defined("pk", *types), **members)


def made(body: Json) -> Table:
    return replace(table_of(body, context(Catalog())), id=1, status="ACTIVE")


def adding(index: Json, *names: str, **types: str) -> Json:
    member = "VectorIndexUpdates" if "Dimensions" in index else "GlobalSecondaryIndexUpdates"
    return {member: [{"Create": index}], **defined(*names, **types)}


def deleting(name: str, member: str = "VectorIndexUpdates") -> Json:
    return {member: [{"Delete": {"IndexName": name}}]}


def creating(table: Table, name: str, *, backfilling: bool) -> Table:
    return replace(table, status="ACTIVE" if backfilling else "UPDATING").with_derived(
        replace(each, status="CREATING", backfilling=backfilling) if each.name == name else each
        for each in table.derived_indexes
    )


async def refusal(operation: str, body: Json, *tables: Table) -> str:
    raised = await error(operation, {"TableName": "abc", **body}, *tables)
    return f"{raised.type}: {raised.message}"


async def changed(table: Table, body: Json) -> Table:
    await ask("UpdateTable", {"TableName": "abc", **body}, catalog := Catalog(table))
    return catalog.named("abc")


NEAR = vector(hashes="t", filters="fg")
MIXED = made(request(NEAR, types="tfg", GlobalSecondaryIndexes=[secondary()]))
FILTERS = "abcdefghijklmnopqr"
FIVE = [vector(f"near{at}") for at in range(5)]
NINETY_SEVEN = [vector(f"wide{at}", **including(count)) for at, count in enumerate((19, 19, 19, 19))]
WIDE = [secondary(**including(17))]
DROP_GLOBAL = deleting("by_g", "GlobalSecondaryIndexUpdates")


@pytest.mark.parametrize("element", [vector(), NEAR, vector(filters="ba", **including(2)), secondary()])
def test_a_definition_comes_back_as_it_was_given(element: Json) -> None:
    assert definition_of(index_of(element)) == element


@pytest.mark.parametrize(
    "body",
    [
        request(*FIVE),
        request(vector(hashes="t", filters=FILTERS, Dimensions=4096), types=f"t{FILTERS}"),
        request(vector(), vector("other", "w", Dimensions=3)),
        request(vector(SearchSchema=[{"AttributeName": "pk", "SearchSchemaElementType": "INLINE_FILTER"}])),
        request(*NINETY_SEVEN, NEAR, types="tfg", GlobalSecondaryIndexes=WIDE),
    ],
)
async def test_a_table_at_the_limits_is_created(body: Json) -> None:
    shown = (await ask("CreateTable", body, Catalog()))["TableDescription"]["VectorIndexes"]
    for index, wanted in zip(shown, body["VectorIndexes"], strict=True):
        assert index.pop("IndexArn").endswith(f"table/abc/index/{wanted['IndexName']}")
        assert index == wanted | {"IndexStatus": "CREATING", "ItemCount": 0, "IndexSizeBytes": 0}


@pytest.mark.parametrize(
    ("body", "text"),
    [
        (request(), "List of VectorIndexes is empty"),
        (request(*FIVE, vector()), "VectorIndex count exceeds the per-table limit of 5"),
        (request(vector(Dimensions=4097)), "Number of dimensions must be between 1 and 4096 inclusive."),
        (request(vector(hashes="ab"), types="ab"), "Value '2' at 'SearchSchema' failed to satisfy constraint: Member"),
        (request(vector(filters=f"{FILTERS}s"), types=f"{FILTERS}s"), "Value '19' at 'SearchSchema'"),
        (request(vector(hashes="a", filters="a"), types="a"), "Duplicate attribute in SearchSchema: a"),
        (request(vector(filters="a")), "One element in SearchSchema is not defined in attribute definitions"),
        (request(vector(filters="a"), types="ab"), "Some AttributeDefinitions are not used"),
        (request(vector(), vector()), "Duplicate index name: near"),
        (request(vector("by_g"), types="g", GlobalSecondaryIndexes=[secondary()]), "Duplicate index name: by_g"),
        (request(vector(), vector("long", Dimensions=3)), "Conflicting attribute definition for 'v'. All Vector"),
        (request(vector(), types="v"), "Conflicting attribute definition for 'v'. An attribute cannot be defined"),
        (request(vector(attribute="pk")), "Conflicting attribute definition for 'pk'. An attribute cannot"),
        (request(vector(), vector("other", "w", filters="v"), types="v"), "Conflicting attribute definition for 'v'"),
        (request(vector(**including(20))), "A vector index can have at most 19 NonKeyAttributes"),
        (request(vector(Projection={"ProjectionType": "INCLUDE"})), "ProjectionType is INCLUDE, but NonKeyAttributes"),
        (request(*NINETY_SEVEN, vector(filters="tfg"), types="tfg", GlobalSecondaryIndexes=WIDE), PROJECTED),
        (request(vector(), BillingMode="PROVISIONED", ProvisionedThroughput=UNITS), "Vector indexes are only"),
    ],
)
async def test_a_new_table_is_refused(body: Json, text: str) -> None:
    assert (await refusal("CreateTable", body)).startswith(f"ValidationException: {INVALID}{text}")


V2 = "VectorIndexSchema:[VectorAttribute: key{v:L:2}]"


@pytest.mark.parametrize(
    ("body", "text"),
    [
        ({"VectorIndexUpdates": []}, "ValidationException: At least one of"),
        ({"VectorIndexUpdates": [], "BillingMode": "PAY_PER_REQUEST"}, "List of VectorIndexUpdates is empty"),
        ({"VectorIndexUpdates": [{}]}, "One of VectorIndexUpdate.Create, VectorIndexUpdate.Delete must not be null"),
        ({"VectorIndexUpdates": [{"Create": vector("new"), "Delete": {"IndexName": "near"}}]}, "action is allowed"),
        ({"VectorIndexUpdates": [{"Create": vector("one")}, {"Create": vector("two")}]}, ONLY_ONE),
        (adding(vector("new")) | DROP_GLOBAL, ONLY_ONE),
        (adding(vector("new", "w", Dimensions=4097)), "Number of dimensions must be between"),
        (adding(vector("new", filters="f")), "One element in SearchSchema is not defined"),
        (adding(vector("new", "w"), "w"), "Conflicting attribute definition for 'w'"),
        (adding(vector("new", Projection={})), "Unknown ProjectionType: null"),
        (adding(vector()), EXISTS),
        (adding(vector("by_g")), EXISTS),
        (adding(secondary("near"), "g"), EXISTS),
        (adding(vector("new", Dimensions=3)), f"Existing schema: {V2} New schema: {V2.replace('2', '3')}"),
        (adding(vector("new", "pk")), "key{pk:S:HASH}] New schema: VectorIndexSchema:[VectorAttribute: key{pk:L:2}]"),
        (adding(vector("new", "f")), "New schema: VectorIndexSchema:[VectorAttribute: key{f:L:2}]"),
        (adding(secondary("new", "v"), "v"), f"{V2} New schema: Schema:[SchemaElement: key{{v:S:HASH}}]"),
        (adding(vector("new", "w", filters="v"), "v"), f"Existing schema: {V2}"),
        (adding(vector("new", filters="g"), g="N"), "Attributes cannot be redefined"),
        (adding(secondary("new", "f"), f="N"), "Attributes cannot be redefined"),
        (deleting("none"), "ResourceNotFoundException: Requested resource not found: Index none for table abc"),
        (deleting("by_g"), "Cannot delete an index that is not a VectorIndex: by_g"),
        (deleting("near", "GlobalSecondaryIndexUpdates"), "Cannot delete an index that is not a GlobalSecondaryIndex"),
        ({"GlobalSecondaryIndexUpdates": [{"Update": {"IndexName": "near"}}]}, "Cannot update an index that is not a"),
        (deleting("near") | {"ProvisionedThroughput": UNITS}, "cannot create or delete index while updating table"),
        (deleting("near") | {"StreamSpecification": {"StreamEnabled": False}}, "while changing stream status"),
        (deleting("near") | {"DeletionProtectionEnabled": True}, "must be the only operation in the request"),
        ({"BillingMode": "PROVISIONED", "ProvisionedThroughput": UNITS}, ON_DEMAND_ONLY),
    ],
)
async def test_an_update_is_refused(body: Json, text: str) -> None:
    assert text in await refusal("UpdateTable", body, MIXED)


async def test_an_added_index_counts_toward_the_limits() -> None:
    assert await refusal("UpdateTable", adding(vector()), made(request(*FIVE))) == (
        "LimitExceededException: Subscriber limit exceeded: Number of vector secondary indexes exceeds per-table limit "
        "of 5"
    )
    full = made(request(*NINETY_SEVEN, types="g", GlobalSecondaryIndexes=WIDE))
    assert PROJECTED in await refusal("UpdateTable", adding(vector(filters="abc"), *"abc"), full)
    assert PROJECTED in await refusal("UpdateTable", adding(secondary("new", **including(4)), "g"), full)


async def test_a_provisioned_table_gains_an_index_only_with_a_switch_to_on_demand() -> None:
    assert ON_DEMAND_ONLY in await refusal("UpdateTable", adding(vector()), provisioned())
    assert (await changed(provisioned(), adding(vector()) | {"BillingMode": "PAY_PER_REQUEST"})).vector_indexes


async def test_a_definition_stays_while_an_index_of_any_kind_uses_it() -> None:
    assert set((await changed(MIXED, deleting("near"))).attribute_types) == {"pk", "g"}
    assert set((await changed(MIXED, DROP_GLOBAL)).attribute_types) == {"pk", "t", "f", "g"}
    table = await changed(MIXED, adding(vector("new", hashes="x"), x="N", unused="S"))
    assert table.attribute_types == MIXED.attribute_types | {"x": "N"}


@pytest.mark.parametrize(
    ("body", "states"),
    [
        (adding(vector("new")), {"near": ("ACTIVE", None), "new": ("CREATING", False)}),
        (deleting("near"), {"near": ("DELETING", None)}),
    ],
)
async def test_the_response_shows_the_change_under_way(body: Json, states: Json) -> None:
    shown = (await ask("UpdateTable", {"TableName": "abc", **body}, Catalog(MIXED)))["TableDescription"]
    found = {each["IndexName"]: (each["IndexStatus"], each.get("Backfilling")) for each in shown["VectorIndexes"]}
    assert (shown["TableStatus"], found) == ("UPDATING", states)


@pytest.mark.parametrize("backfilling", [False, True])
async def test_an_index_that_is_being_created_blocks_others_and_the_deletion_of_its_table(backfilling: bool) -> None:
    table = creating(MIXED, "near", backfilling=backfilling)
    for body in (adding(vector("new")), adding(secondary("new"), "g"), DROP_GLOBAL):
        assert ONLY_ONE in await refusal("UpdateTable", body, table)
    assert f"{IN_USE}Index is being created." in await refusal("UpdateTable", adding(vector()), table)
    assert f"{IN_USE}Cannot delete table while indexes" in await refusal("DeleteTable", {}, table)
    for body in (adding(vector("new")), deleting("near")):
        assert ONLY_ONE in await refusal("UpdateTable", body, creating(MIXED, "by_g", backfilling=backfilling))


async def test_an_index_can_be_deleted_once_its_backfill_has_begun() -> None:
    refused = await refusal("UpdateTable", deleting("near"), creating(MIXED, "near", backfilling=False))
    assert refused.startswith(f"{IN_USE}Index creation is in resource allocation phase.")
    assert not (await changed(creating(MIXED, "near", backfilling=True), deleting("near"))).vector_indexes


def restored(**overrides: Any) -> Table:
    return with_overrides(MIXED, overrides, "us-east-1", "0" * 12)


def test_a_restore_keeps_renames_or_leaves_out_an_index() -> None:
    assert restored().vector_indexes == MIXED.vector_indexes
    assert restored(GlobalSecondaryIndexOverride=[]).attribute_types == MIXED.attribute_types
    renamed = restored(VectorIndexOverride=[NEAR | {"IndexName": "new"}])
    assert renamed.vector_indexes == (replace(MIXED.vector_indexes[0], name="new"),)
    bare = restored(**PROVISIONED, VectorIndexOverride=[])
    assert (bare.vector_indexes, bare.attribute_types) == ((), {"pk": "S"})


PROVISIONED = {
    "BillingModeOverride": "PROVISIONED",
    "ProvisionedThroughputOverride": UNITS,
    "GlobalSecondaryIndexOverride": [],
}


@pytest.mark.parametrize(
    ("overrides", "text"),
    [
        (PROVISIONED, ON_DEMAND_ONLY),
        ({"VectorIndexOverride": [NEAR | {"Dimensions": 3}]}, "Index near does not match"),
        ({"VectorIndexOverride": [NEAR | {"DistanceFunction": "EUCLIDEAN"}]}, "Index near does not match"),
        ({"VectorIndexOverride": [vector(filters="fgt")]}, "Index near does not match"),
        ({"VectorIndexOverride": [NEAR | {"Projection": {}}]}, "Index near does not match"),
        ({"VectorIndexOverride": [NEAR | {"IndexName": "by_g"}]}, "Duplicate index name: by_g"),
        ({"VectorIndexOverride": [NEAR | {"IndexName": f"new{at}"} for at in range(6)]}, "per-table limit of 5"),
    ],
)
def test_an_override_is_refused(overrides: Json, text: str) -> None:
    with pytest.raises(ApiError) as raised:
        restored(**overrides)
    assert text in raised.value.message


def test_a_table_whose_allocation_is_stuck_can_be_deleted():
    table = creating(MIXED, "near", backfilling=False)
    with patch.object(JOBS.__class__, "get", lambda *_: Job("index", table.id, "abc/near", 1_000.0)):
        with pytest.raises(ApiError, match="Cannot delete table"):
            check_table_deletable(table, Topology(), 1_059.0)
        check_table_deletable(table, Topology(), 1_061.0)


async def test_a_locked_table_can_be_deleted_while_it_gains_an_index():
    table = replace(creating(MIXED, "near", backfilling=False), key_refusal=KeyRefusal(1.0, "disabled"))
    assert (await ask("DeleteTable", {"TableName": "abc"}, Catalog(table)))["TableDescription"][
        "TableStatus"
    ] == "DELETING"
