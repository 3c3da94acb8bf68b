"""Each rule corrects what moto accepts and DynamoDB refuses, and leaves all else alone."""

import copy

import pytest

from trizone.dynamo.table import KeySchema, Table, Throughput
from trizone.testing.server.repair_rules import GLOBAL, LOCAL, UPDATES, repaired

UNITS = {"ReadCapacityUnits": 3, "WriteCapacityUnits": 4}
ALL = {"ProjectionType": "ALL"}
MANY = [f"a{number}" for number in range(21)]
EXISTING = Table(
    id=1,
    name="pets",
    schema_version=1,
    attribute_types={"id": "N"},
    keys=KeySchema(("id",), ()),
    created=0.0,
    table_id="",
    billing="PROVISIONED",
    throughput=Throughput(3, 4),
)


def keys(**types):
    return [{"AttributeName": name, "KeyType": kind} for name, kind in types.items()]


def defined(**types):
    return [{"AttributeName": name, "AttributeType": kind} for name, kind in types.items()]


def index(name="owners", **members):
    return {"IndexName": name, "KeySchema": keys(owner="HASH"), "Projection": ALL, **members}


def table(**members):
    usual = {"TableName": "pets", "BillingMode": "PAY_PER_REQUEST", "KeySchema": keys(id="HASH")}
    return {**usual, "AttributeDefinitions": defined(id="S", owner="S"), GLOBAL: [index()], **members}


def projecting(kind=None, attributes=None):
    members = {"ProjectionType": kind, "NonKeyAttributes": attributes}
    return {GLOBAL: [index(Projection={name: value for name, value in members.items() if value is not None})]}


def stream(is_enabled, view):
    return {"StreamSpecification": {"StreamEnabled": is_enabled, "StreamViewType": view}}


PROVISIONED = {"BillingMode": "PROVISIONED", "ProvisionedThroughput": UNITS}
WITH_UNITS = {GLOBAL: [index(ProvisionedThroughput=UNITS)]}
TAG = {"Key": "a", "Value": "1"}


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({"AttributeDefinitions": defined(id="S", owner="RANGE")}, {}),
        (
            {"AttributeDefinitions": defined(id="Number", owner="S")},
            {"AttributeDefinitions": defined(id="N", owner="S")},
        ),
        ({"KeySchema": keys(owner="RANGE", id="HASH")}, {"KeySchema": keys(id="HASH", owner="RANGE")}),
        ({"KeySchema": keys(at="HASH", id="HASH"), "AttributeDefinitions": defined(at="S", id="S", owner="S")}, {}),
        ({GLOBAL: [index(KeySchema=keys(owner="RANGE"))]}, {}),
        ({GLOBAL: [index(Projection={"ProjectionType": "KEYS_ONLY"}), index()]}, {}),
        ({LOCAL: [index("local")]}, {GLOBAL: [index(), index("local")]}),
        (projecting(), {}),
        (projecting("keys_only"), {}),
        (projecting("ALL", ["a"]), {}),
        (projecting("INCLUDE"), projecting("KEYS_ONLY")),
        (projecting("INCLUDE", ["a", "a"]), projecting("INCLUDE", ["a"])),
        (WITH_UNITS, {}),
        (PROVISIONED, PROVISIONED | WITH_UNITS),
        (PROVISIONED | WITH_UNITS | {"BillingMode": "provisioned"}, PROVISIONED | WITH_UNITS),
        (PROVISIONED | WITH_UNITS | {"OnDemandThroughput": {"MaxReadRequestUnits": 1}}, PROVISIONED | WITH_UNITS),
        (stream(False, "NEW_IMAGE"), stream(True, "NEW_IMAGE")),
        (stream(True, None), stream(True, "NEW_AND_OLD_IMAGES")),
        ({"SSESpecification": {"SSEType": "AES256"}}, {"SSESpecification": {"SSEType": "KMS"}}),
        ({"TableClass": "standard"}, {}),
        ({"VectorIndexes": []}, {}),
        ({"Tags": [TAG, TAG]}, {"Tags": [TAG]}),
    ],
)
def test_a_rule_corrects_one_fault_and_nothing_valid(given, expected):
    request = table(**given)
    before = copy.deepcopy(request)
    repair = repaired(request)
    assert (repair.requests, len(repair.corrections), request) == ([table(**expected)], 1, before)
    assert repaired(table(**expected)) is None


def test_too_many_attributes_are_set_aside():
    repair = repaired(table(**projecting("INCLUDE", MANY)))
    assert (repair.requests, repair.projections) == ([table()], {"owners": MANY})
    six = [
        index(f"wide{at}", Projection={"ProjectionType": "INCLUDE", "NonKeyAttributes": MANY[1:]}) for at in range(6)
    ]
    assert repaired(table(**{GLOBAL: six})).projections == {"wide5": MANY[1:]}


@pytest.mark.parametrize(
    "request_",
    [
        [],
        {},
        table(KeySchema=7),
        table(KeySchema=keys(id="SORT")),
        table(ProvisionedThroughput=UNITS),
        table(AttributeDefinitions=defined(id="S")),
        table(AttributeDefinitions=defined(id="S", owner="S", unused="S")),
        table(**{LOCAL: []}),
    ],
)
def test_what_moto_refuses_too_has_no_repair(request_):
    assert repaired(request_) is None


def test_an_update_is_completed_from_its_table_and_split():
    first = index(KeySchema=keys(owner="HASH", id="RANGE"))
    repair = repaired({"TableName": "pets", UPDATES: [{"Create": first}, {"Delete": {"IndexName": "old"}}]}, EXISTING)
    shared = {"TableName": "pets", "AttributeDefinitions": defined(owner="S", id="N")}
    assert repair.requests == [
        shared | {UPDATES: [{"Create": first | {"ProvisionedThroughput": UNITS}}]},
        shared | {UPDATES: [{"Delete": {"IndexName": "old"}}]},
    ]
    assert repaired(repair.requests[0], EXISTING) is None
    assert repaired(repair.requests[0], EXISTING, was_busy=True).requests == repair.requests[:1]
