"""TableSpec converts requests, descriptions and hand-edited schema files."""

import copy
from unittest.mock import Mock

import pytest

from trizone.api.shapes.model import shapes
from trizone.data_tools.loading.schema import create_table
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import KeySchema

HASH, RANGE = {"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "day", "KeyType": "RANGE"}
TYPES = [{"AttributeName": "id", "AttributeType": "S"}, {"AttributeName": "day", "AttributeType": "N"}]
SMALLEST = {
    "TableName": "orders",
    "BillingMode": "PAY_PER_REQUEST",
    "KeySchema": [HASH, RANGE],
    "AttributeDefinitions": TYPES,
}
INDEX = {
    "IndexName": "by-day",
    "KeySchema": [{"AttributeName": "day", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["price", "shop"]},
}
VECTOR = {
    "IndexName": "similar",
    "SearchSchema": [{"AttributeName": "day", "SearchSchemaElementType": "INLINE_FILTER"}],
    "Projection": {"ProjectionType": "ALL"},
    "VectorAttribute": {"AttributeName": "embedding"},
    "Dimensions": 3,
    "DistanceFunction": "COSINE",
}
UNITS = {"ProvisionedThroughput": {"ReadCapacityUnits": 3, "WriteCapacityUnits": 4}}


def read(content):
    return TableSpec.from_json(content, shapes()["CreateTable"].validate)


@pytest.mark.parametrize(
    "members",
    [
        {},
        {"BillingMode": "PROVISIONED", **UNITS, "GlobalSecondaryIndexes": [INDEX | UNITS]},
        {"OnDemandThroughput": {"MaxWriteRequestUnits": 7}, "VectorIndexes": [VECTOR]},
        {"GlobalSecondaryIndexes": [INDEX | {"OnDemandThroughput": {"MaxReadRequestUnits": 8}}]},
        {"LocalSecondaryIndexes": [INDEX | {"KeySchema": [HASH, RANGE]}], "TableClass": "STANDARD_INFREQUENT_ACCESS"},
        {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}},
        {"Tags": [{"Key": "team", "Value": ""}]},
    ],
)
def test_a_request_converts_back_to_itself(members):
    request = SMALLEST | members
    assert read(request).request == TableSpec.from_request(request).request == request


def test_a_description_loses_what_a_copy_does_not_get_and_is_not_changed():
    no_units = {"ProvisionedThroughput": {"ReadCapacityUnits": 0, "WriteCapacityUnits": 0, "NumberOfDecreasesToday": 0}}
    extras = no_units | {"WarmThroughput": {"ReadUnitsPerSecond": 15000}, "ItemCount": 5}
    extras["OnDemandThroughput"] = {"MaxReadRequestUnits": -1, "MaxWriteRequestUnits": 0}
    table = {member: value for member, value in SMALLEST.items() if member != "BillingMode"}
    table |= extras | {"GlobalSecondaryIndexes": [INDEX | extras], "DeletionProtectionEnabled": True}
    table["StreamSpecification"] = {"StreamEnabled": False}
    described = {"Table": table, "Tags": [{"Key": "aws:cloudformation:stack-id", "Value": "x"}]}
    before = copy.deepcopy(described)
    assert read(described).request == SMALLEST | {"GlobalSecondaryIndexes": [INDEX]}
    assert described == before


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ({"TimeToLiveDescription": {"TimeToLiveStatus": "ENABLING", "AttributeName": "a"}}, ("a", "")),
        ({"TimeToLiveDescription": {"TimeToLiveStatus": "DISABLING", "AttributeName": "a"}}, ("", "")),
        ({"TimeToLiveSpecification": {"Enabled": "true", "AttributeName": "b"}}, ("", "b")),
        ({"TimeToLiveSpecification": {"Enabled": False, "AttributeName": "b"}}, ("", "")),
    ],
)
def test_the_time_to_live_counts_only_if_it_is_enabled(members, expected):
    spec = read(SMALLEST | members)
    assert (spec.ttl_attribute, spec.specified_ttl) == expected


def test_keys_are_read_by_their_role():
    spec = read(SMALLEST | {"KeySchema": [RANGE, HASH], "GlobalSecondaryIndexes": [INDEX]})
    assert spec.table.keys == KeySchema(("id",), ("day",))
    assert (spec.key(), spec.key(role="RANGE")) == ({"id": "S", "day": "N"}, {"day": "N"})
    assert (spec.key("by-day", "HASH"), spec.key("by-day", "RANGE")) == ({"day": "N"}, {})


@pytest.mark.parametrize(
    ("members", "message"),
    [
        ({"KeySchema": [RANGE]}, "exactly one key of the type HASH"),
        ({"KeySchema": [HASH, RANGE | {"KeyType": "HASH"}]}, "exactly one key of the type HASH"),
        ({"AttributeDefinitions": TYPES[:1]}, "lacks the key 'day'"),
        ({"AttributeDefinitions": TYPES[:1], "KeySchema": [HASH], "VectorIndexes": [VECTOR]}, "lacks the key 'day'"),
        ({"BillingMode": "PROVISIONED", "ProvisionedThroughput": {"ReadCapacityUnits": "5"}}, "without quotes"),
        ({"AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "X"}]}, "attributeType"),
    ],
)
def test_a_mistake_is_named(members, message):
    with pytest.raises((ValueError, ApiError), match=message):
        read(SMALLEST | members)


@pytest.mark.parametrize(
    ("members", "message"),
    [
        ({"AttributeDefinitions": [*TYPES, TYPES[0] | {"AttributeType": "N"}]}, "AttributeDefinitions has two"),
        ({"Tags": [{"Key": "a", "Value": "1"}, {"Key": "a", "Value": "2"}]}, "Tags has two"),
        ({"StreamSpecification": {"StreamEnabled": True}}, "lacks a StreamViewType"),
    ],
)
def test_a_mistake_that_only_concerns_creating_the_table_is_refused_only_then(members, message):
    spec, client = read(SMALLEST | members), Mock()
    assert spec.keys == KeySchema(("id",), ("day",))
    with pytest.raises(ApiError, match=message):
        create_table(client, "orders", spec)
    assert not client.mock_calls
