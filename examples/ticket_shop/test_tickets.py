"""Ordinary tests. Run `pytest --trizone-check` in this folder."""

import pytest
import tickets


def keys(*names):
    return [{"AttributeName": name, "KeyType": kind} for name, kind in zip(names, ("HASH", "RANGE"), strict=False)]


def create_table(name, schema, attributes, **more):
    definitions = [{"AttributeName": each, "AttributeType": "S"} for each in attributes]
    return tickets.dynamodb.create_table(
        TableName=name, KeySchema=schema, AttributeDefinitions=definitions, BillingMode="PAY_PER_REQUEST", **more
    )


@pytest.fixture(autouse=True)
def _tables(trizone_server):  # noqa: ARG001 (without Trizone, this stops the tests before they can reach AWS)
    index = {"IndexName": "by-email", "KeySchema": keys("email"), "Projection": {"ProjectionType": "KEYS_ONLY"}}
    create_table("users", keys("id"), ["id", "email"], GlobalSecondaryIndexes=[index])
    create_table("tickets", keys("show", "seat"), ["show", "seat"])
    tickets.users.put_item(Item={"id": "ada", "credit": 100})
    yield
    tickets.users.delete()
    tickets.tickets.delete()


def ada():
    return tickets.users.get_item(Key={"id": "ada"})["Item"]


def test_register():
    tickets.register("bob", "bob@example.com")
    with pytest.raises(ValueError, match="taken"):
        tickets.register("rob", "bob@example.com")


def test_charge():
    tickets.charge("ada", 30)
    assert ada()["credit"] == 70


def test_seats():
    tickets.print_tickets("opera", ["A1", "A2", "A3"])
    assert tickets.seats_of("opera") == ["A1", "A2", "A3"]


def test_book():
    tickets.book("ada", "opera", "A1")
    assert tickets.tickets.scan()["Items"] == [{"show": "opera", "seat": "A1", "holder": "ada"}]


def test_points():
    tickets.award_points({"Records": [{"dynamodb": {"NewImage": {"holder": {"S": "ada"}}}}]}, None)
    assert ada()["points"] == 10
