"""Size limits of updates, expression values and pages."""

import pytest

from tests.support.endpoint import VALIDATION, random_name, refused, s

ITEM_MAX = 409_600
TOO_LARGE = "Item size to update has exceeded the maximum allowed size"


@pytest.mark.parametrize(("untouched", "room"), [(0, ITEM_MAX - 23), (9, ITEM_MAX - 23), (100, ITEM_MAX - 106)])
def test_an_update_is_limited_by_its_expression_and_by_the_item(client, own, untouched, room):
    key = {"p": s("1"), "c": s("2")}
    client.put_item(TableName=own, Item={**key, "u": s("u" * untouched)})
    request = {"TableName": own, "Key": key, "UpdateExpression": "SET a = :a"}
    client.update_item(**request, ExpressionAttributeValues={":a": s("a" * room)})
    with refused(VALIDATION, TOO_LARGE):
        client.update_item(**request, ExpressionAttributeValues={":a": s("a" * (room + 1))})


def test_attribute_updates_fill_an_item_to_the_last_byte(client, own):
    request = {"TableName": own, "Key": {"p": s("1"), "c": s("2")}}
    client.update_item(**request, AttributeUpdates={"a": {"Value": s("a" * (ITEM_MAX - 5))}})
    with refused(VALIDATION, TOO_LARGE):
        client.update_item(**request, AttributeUpdates={"b": {"Value": s("")}})


def test_the_expression_is_measured_before_the_condition(client, simple):
    with refused(VALIDATION, TOO_LARGE):
        client.update_item(
            TableName=simple,
            Key={"p": s()},
            UpdateExpression="SET a = :half, b = :half",
            ConditionExpression="attribute_exists(p)",
            ExpressionAttributeValues={":half": s("h" * (ITEM_MAX // 2))},
        )


def test_expression_values_have_2_mb_in_all(client, simple):
    values = {name: s("v" * 700_000) for name in (":a", ":b", ":c")}
    with refused(VALIDATION, "ExpressionAttributeValues exceeds max size"):
        client.scan(TableName=simple, FilterExpression="a IN (:a, :b, :c)", ExpressionAttributeValues=values)


def test_put_item_finds_the_table_before_it_measures_the_item(client):
    with refused("ResourceNotFoundException"):
        client.put_item(TableName=random_name(), Item={"p": s(), "a": s("a" * ITEM_MAX)})


def test_scan_pages_end_with_the_item_that_exceeds_1_mb_across_partitions(client, own):
    for number in range(10):
        client.put_item(TableName=own, Item={"p": s(str(number)), "c": s("c"), "a": s("a" * 400_000)})
    pages = client.get_paginator("scan").paginate(TableName=own, Select="COUNT", ConsistentRead=True)
    assert [page["Count"] for page in pages] == [3, 3, 3, 1]
