"""Plans follow AWS's rules of updates."""

import dataclasses
import json
from functools import partial

import pytest
from msgspec.structs import replace

from tests.support.builders.router import OfflineCatalog, request_context, router_settings
from tests.support.fakes.router import ManualClock
from tests.support.samples.stacks import (
    PROTECTED,
    RECOVERY,
    STREAM,
    TTL,
    global_table,
    index,
    mapping,
    scaling_policy,
    strong_table,
    table,
    target,
    template,
    units,
    vectors,
)
from trizone.api.stacks import planning
from trizone.api.stacks.model import TABLE_TYPES, Stack, StackInput
from trizone.api.stacks.provider import Site
from trizone.api.stacks.table_definition import define_global_table
from trizone.api.stacks.table_requests import create_request
from trizone.cluster.catalog.topology import CatalogTable, CatalogUpdate, Topology
from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.console.model.table_view import TableDetails, with_regions
from trizone.console.model.templates import cloudformation
from trizone.dynamo.definition.spec import TableSpec
from trizone.formats.templates.stack import StackScope, StackTemplate, parse
from trizone.router.apis.cloudformation.dry_run import dry_run

REGIONS = ("us-east-1", "eu-west-1", "eu-north-1")
CLOCK = ManualClock()
CATALOG = OfflineCatalog(Topology(feature_level=SUPPORTED_LEVEL), REGIONS)
CONTEXT = request_context(
    catalog=CATALOG, clock=CLOCK, settings=router_settings(replicators=("replicator:1",), archive="file:///unused")
)
SITE = Site(Topology(), REGIONS[0], CONTEXT.account_id, REGIONS, True, partial(dry_run, CONTEXT), "shop", {})
IN_PLACE, REPLACED = "in place", "replaced"
SORTED = {
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "at", "KeyType": "RANGE"}],
    "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "S"} for name in ("id", "at")],
}
LOCAL = SORTED | {"LocalSecondaryIndexes": [index("by-time", KeySchema=SORTED["KeySchema"])]}
OTHER_TTL = {"TimeToLiveSpecification": {"Enabled": True, "AttributeName": "ends"}}
KEYS_ONLY = {"StreamSpecification": {"StreamViewType": "KEYS_ONLY"}}
SCALED = {"Orders": table(**units(1, 1)), "Target": target(), "Policy": scaling_policy()}
TRIGGERED = {"Orders": table(**STREAM), "Other": table(**STREAM), "Audit": mapping()}


def read(resources):
    return StackTemplate(parse(template(**resources)), StackScope("shop", SITE.region, SITE.account_id))


@pytest.fixture
def plan(monkeypatch):
    """The changes from one template to another. `live` sets fields of the tables."""

    def changes(before, after, **live):
        stack, tables = Stack("shop", "id", 0.0, "CREATE_COMPLETE"), []
        site = SITE
        for name in read(before).resources if before else ():
            made = planning.decide(
                stack, read(before), name, planning.values_of(stack.resources, site), "1", site
            ).resource
            stack.resources[name] = replace(made, is_created=True)
            if made.type in TABLE_TYPES:
                new = dry_run(CONTEXT, "CreateTable", create_request(made.physical_id, made.definition), None)
                tables.append(
                    CatalogTable(replace(new, id=len(tables) + 1, table_id=made.fixed_id, status="ACTIVE", **live), 1)
                )
                site = SITE._replace(topology=Topology().with_update(CatalogUpdate("c", 1, 0, 1, tables=tuple(tables))))
            else:
                monkeypatch.setattr(
                    planning.PROVIDERS[made.type], "exists", lambda resource, _: resource.is_created, raising=False
                )
        return planning.make_plan(stack, StackInput(), read(after), "2", site, [])[0].changes

    return changes


def outcome(change):
    return change.error or (REPLACED if change.replaces else IN_PLACE)


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (table(), table(TableName="orders"), REPLACED),
        (table(TableName="orders"), table(), REPLACED),
        (table(TableName="orders"), table("sku", TableName="orders2"), REPLACED),
        (table(), table("sku"), REPLACED),
        (table(), table(key_type="N"), REPLACED),
        (table(TableName="orders"), table("sku", TableName="orders"), "requires replacing. Rename orders and update"),
        (table(), table(indexes=["one"]), IN_PLACE),
        (table(indexes=["one"]), table(), IN_PLACE),
        (table(), table(indexes=["one", "two"]), "Cannot perform more than one GSI creation or deletion"),
        (table(indexes=["one"]), table(indexes=["two"]), "Cannot perform more than one GSI creation or deletion"),
        (
            table(indexes=["one"]),
            table(indexes=["one"], GlobalSecondaryIndexes=[index("one", "KEYS_ONLY")]),
            "Cannot update GSI's",
        ),
        (table(indexes=["one"]), table(GlobalSecondaryIndexes=[index("id", IndexName="one")]), "Cannot update GSI's"),
        (table(), table(**vectors("near", schema=["shop", "kind"])), IN_PLACE),
        (global_table(), global_table(**vectors("near")), IN_PLACE),
        (table(**vectors("near")), table(), IN_PLACE),
        (table(**units(1, 1)), table(**vectors("near")), "Switch to PAY_PER_REQUEST first"),
        (table(**vectors("near", schema="abc")), table(**vectors("near", schema="acb")), IN_PLACE),
        (table(**vectors("near", schema="abc")), table(**vectors("near", schema="bac")), "vector index cannot change"),
        *(
            (table(**vectors("near")), table(**vectors("near", **each)), "A vector index cannot change")
            for each in (
                {"Dimensions": 3},
                {"DistanceFunction": "EUCLIDEAN"},
                {"VectorAttribute": {"AttributeName": "w"}},
                {"Projection": {"ProjectionType": "KEYS_ONLY"}},
            )
        ),
        (table(**vectors("near")), table(**vectors("far")), "Only one global or vector index"),
        (table(), table(indexes=["one"], **vectors("near")), "Only one global or vector index"),
        (table(indexes=["one"]), table(**vectors("one")), "Only one global or vector index"),
        (table(**SORTED), table(**LOCAL), "Local secondary indexes cannot change"),
        (global_table(**SORTED), global_table(**LOCAL), REPLACED),
        (table(), table(**units(1, 1)), IN_PLACE),
        (table(**units(1, 1)), table(**units(2, 2)), IN_PLACE),
        *((table(), table(**each), IN_PLACE) for each in (STREAM, TTL, RECOVERY, PROTECTED)),
        (table(), table(Tags=[{"Key": "a", "Value": 1}]), IN_PLACE),
        (table(), table(TableClass="STANDARD_INFREQUENT_ACCESS"), IN_PLACE),
        (
            table(),
            table(KinesisStreamSpecification={"StreamArn": "arn:aws:kinesis:us-east-1:000000000000:stream/s"}),
            IN_PLACE,
        ),
        (table(), table(SSESpecification={"SSEEnabled": True}), IN_PLACE),
        (table(), table(policies={"DeletionPolicy": "Retain"}), IN_PLACE),
        (table(**TTL), table(**OTHER_TTL), "Disable it first"),
        (global_table(), global_table("eu-west-1"), IN_PLACE),
        (global_table("eu-west-1"), global_table(), IN_PLACE),
        (global_table(), global_table(*REGIONS[1:]), "Only one replica"),
        (global_table(), global_table(**KEYS_ONLY), IN_PLACE),
        (global_table("eu-west-1"), global_table("eu-west-1", **KEYS_ONLY), "only while a table has one replica"),
        (table(), global_table(), "Update of resource type is not permitted"),
    ],
)
def test_a_change_of_a_table(plan, before, after, expected):
    (change,) = plan({"Orders": before}, {"Orders": after})
    assert expected in outcome(change)
    assert change.deletes_table == (expected == REPLACED)


@pytest.mark.parametrize(
    ("before", "changed", "expected"),
    [
        (TRIGGERED, {"Audit": mapping("Other")}, {"Audit": REPLACED}),
        (TRIGGERED, {"Audit": mapping(StartingPosition="TRIM_HORIZON", FunctionName="new")}, {"Audit": REPLACED}),
        (TRIGGERED, {"Audit": mapping(BatchSize=1, FunctionName="new")}, {"Audit": IN_PLACE}),
        (TRIGGERED, {"Orders": table(**KEYS_ONLY)}, {"Orders": IN_PLACE, "Audit": REPLACED}),
        (SCALED, {"Target": target(MaxCapacity=20)}, {"Target": IN_PLACE}),
        (SCALED, {"Target": target("Write")}, {"Target": REPLACED, "Policy": REPLACED}),
        (SCALED, {"Orders": table("sku", **units(1, 1))}, dict.fromkeys(SCALED, REPLACED)),
        (SCALED, {"Policy": scaling_policy("new")}, {"Policy": REPLACED}),
        (SCALED, {"Policy": scaling_policy(value=50)}, {"Policy": IN_PLACE}),
        (SCALED, {"Orders": table(**units("1", 1.0))}, {}),
        ({"Orders": table(indexes=["one", "two"])}, {"Orders": table(indexes=["two", "one"])}, {}),
    ],
)
def test_a_change_among_several_resources(plan, before, changed, expected):
    assert {each.logical_id: outcome(each) for each in plan(before, before | changed)} == expected


@pytest.mark.parametrize(
    ("resource", "expected"),
    [
        (table(Colour="red"), "Encountered unsupported property Colour"),
        (table(ImportSourceSpecification={"InputFormat": "CSV"}), "does not support ImportSourceSpecification"),
        (table(DeletionProtectionEnabled="maybe"), "must be true or false"),
        (table(KeySchema="id"), "must be a list"),
        (table(KeySchema=[]), "KeySchema cannot be empty"),
        (table(indexes=["one"], GlobalSecondaryIndexes=[]), "AttributeDefinitions"),
        (table(BillingMode="PROVISIONED"), "ReadCapacityUnits"),
        (table(TimeToLiveSpecification={"Enabled": True}), "AttributeName is required"),
        (global_table("ap-south-1"), "trizone up --regions us-east-1,eu-west-1,eu-north-1,ap-south-1"),
        (global_table(Replicas=[{"Region": "eu-west-1"}]), "current region, us-east-1"),
        (global_table("eu-west-1", StreamSpecification=None), "StreamSpecification is required"),
        (global_table(BillingMode="PROVISIONED"), "ProvisionedThroughputSettings must be specified"),
        (global_table(MultiRegionConsistency="SOME"), "EVENTUAL or STRONG"),
        (strong_table("eu-west-1"), "three different regions"),
        (strong_table("eu-west-1", witness="eu-west-1"), "three different regions"),
        (strong_table("eu-west-1", witness="ap-south-1"), "trizone up --regions"),
        (strong_table("eu-west-1", witness="eu-north-1", MultiRegionConsistency=None), "needs the MultiRegion"),
        (strong_table(*REGIONS[1:], **TTL), "Time To Live is not supported"),
        (strong_table(*REGIONS[1:], **LOCAL), "Local secondary indexes are not supported"),
    ],
)
def test_a_new_table_that_must_fail(plan, resource, expected):
    (change,) = plan(None, {"Orders": resource})
    assert expected in change.error


@pytest.mark.parametrize(
    ("before", "after", "live", "expected"),
    [
        (table(**TTL), table(), {"ttl_attribute": "expires", "ttl_changed": CLOCK.wall()}, "modified multiple times"),
        (table(**units(1, 1)), table(), {"on_demand_switches": (CLOCK.wall(),) * 4}, "limited to 4 times"),
    ],
)
def test_a_limit_of_the_live_table_shows_in_the_plan(plan, before, after, live, expected):
    (change,) = plan({"Orders": before}, {"Orders": after}, **live)
    assert expected in change.error


@pytest.mark.parametrize(
    ("removed", "deletes"),
    [
        (table(), True),
        (table(**PROTECTED), False),
        (table(policies={"DeletionPolicy": "Retain"}), False),
        (table(policies={"DeletionPolicy": "RetainExceptOnCreate"}), False),
    ],
)
def test_a_removed_table_is_deleted_unless_it_is_kept(plan, removed, deletes):
    (change,) = plan({"Orders": table(), "Old": removed}, {"Orders": table()})
    assert (change.action, change.deletes_table) == ("Remove", deletes)


@pytest.mark.parametrize(
    ("before", "after", "is_refused"),
    [
        (global_table(), strong_table(*REGIONS[1:]), False),
        (strong_table(*REGIONS[1:]), strong_table(), False),
        (strong_table(*REGIONS[1:]), strong_table(*REGIONS[1:], **KEYS_ONLY), False),
        (global_table(*REGIONS[1:]), strong_table(*REGIONS[1:], **STREAM), True),
        (strong_table(*REGIONS[1:], **STREAM), global_table(*REGIONS[1:]), True),
        (strong_table(*REGIONS[1:]), strong_table(REGIONS[1], witness=REGIONS[2]), True),
    ],
)
def test_the_regions_of_a_strong_table_come_and_go_together(plan, before, after, is_refused):
    (change,) = plan({"Orders": before}, {"Orders": after})
    assert "are fixed" in change.error if is_refused else not change.error


@pytest.mark.parametrize("capacity", [{"OnDemandThroughput": {"MaxReadRequestUnits": 9}}, units(3, 4)])
def test_the_consoles_template_of_a_strong_table_can_be_deployed(plan, capacity):
    of_index = {name: each for name, each in capacity.items() if name != "BillingMode"}
    request = table(TableName="orders", indexes=["one"], **capacity, **PROTECTED)["Properties"]
    request["GlobalSecondaryIndexes"] = [index("one", **of_index)]
    described = {
        "TableArn": SITE.arn("orders"),
        "MultiRegionConsistency": "STRONG",
        "Replicas": [{"RegionName": REGIONS[1], "ReplicaStatus": "ACTIVE"}],
        "GlobalTableWitnesses": [{"RegionName": REGIONS[2], "WitnessStatus": "ACTIVE"}],
    }
    definition = with_regions(dataclasses.replace(TableSpec.from_request(request), recovery=True), described)
    facts = TableDetails(definition, described | {"CreationDateTime": 0}, {}, {}).facts()
    assert (facts["Consistency across regions"], facts["Witness"]) == ("Strong", REGIONS[2])
    resources = json.loads(cloudformation(definition))["Resources"]
    (change,) = plan(None, resources)
    assert not change.error
    made = define_global_table(resources["Table"]["Properties"], {}, REGIONS[0])
    assert (list(made["Replicas"]), made["GlobalTableWitnesses"]) == ([REGIONS[1]], [REGIONS[2]])
    for owner in (made, made["GlobalSecondaryIndexes"]["one"], made["Replicas"][REGIONS[1]]):
        assert of_index.items() <= owner.items()
