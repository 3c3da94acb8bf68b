"""Transactions: which faults refuse the request, which cancel it, and their exact texts."""

import pytest

from tests.support.endpoint import VALIDATION, n, random_name, s

ONE = "1 validation error detected: Value"
FAILED = "failed to satisfy constraint:"
NAMES, VALUES = "ExpressionAttributeNames", "ExpressionAttributeValues"


def send(http, kind, table, count=1, options=None, **parameters):
    member = "Item" if kind == "Put" else "Key"
    actions = [{kind: {"TableName": table, member: {"p": s(random_name())}, **parameters}} for _ in range(count)]
    operation = "TransactGetItems" if kind == "Get" else "TransactWriteItems"
    return http.send(operation, {"TransactItems": actions, **(options or {})})


def assign(http, table, value, count=1):
    return send(http, "Update", table, count, UpdateExpression="SET g = :v", **{VALUES: {":v": value}})


@pytest.mark.parametrize("kind", ["Put", "Delete", "Get"])
def test_placeholders_need_no_expression(http, simple, kind):
    assert send(http, kind, simple, **{NAMES: {"#a": "a"}, VALUES: {":a": n(1)}}).status == 200
    assert send(http, kind, simple, **{NAMES: {}}).message == f"{NAMES} must not be empty"


@pytest.mark.parametrize("kind", ["Put", "Get"])
def test_constraints_name_the_member(http, simple, kind):
    path = f"at 'transactItems.1.member.{kind.lower()}.tableName' {FAILED}"
    assert send(http, kind, "a b").message.startswith(f"{ONE} 'a b' {path} Member must satisfy regular expression")
    arn = f"arn:aws:dynamodb:af-south-1:000000000000:table/{simple}"
    assert send(http, kind, arn).message == f"{ONE} '{arn}' {path} Invalid AWS region"
    assert send(http, kind, simple, 101).message.startswith(f"{ONE} at 'TransactItems' {FAILED}")


def test_a_long_token_hides_other_faults(http, simple):
    options = {"ClientRequestToken": "t" * 37, "ReturnConsumedCapacity": "SOME"}
    assert send(http, "Put", simple, 1, options).message.startswith(f"{ONE} at 'ClientRequestToken' {FAILED}")


def test_an_empty_action_is_listed_with_other_faults(http):
    message = http.send("TransactWriteItems", {"TransactItems": [{}], "ReturnConsumedCapacity": "SOME"}).message
    assert message.startswith(f"2 validation errors detected: Value '' at 'transactItems' {FAILED} TransactWrite")


def test_bad_values_refuse_the_request(http, simple):
    assert assign(http, simple, {"N": "x"}).message == "The parameter cannot be converted to a numeric value: x"
    assert assign(http, simple, s("x" * 410_000)).message == "Item size to update has exceeded the maximum allowed size"
    assert assign(http, simple, s("x" * 400_000), 11).message.startswith("Transaction payload size cannot exceed 4MB.")


def test_an_empty_index_key_refuses_and_a_mistyped_one_cancels(client, http):
    table = random_name()
    index = {
        "IndexName": "by_g",
        "KeySchema": [{"AttributeName": "g", "KeyType": "HASH"}],
        "Projection": {"ProjectionType": "ALL"},
    }
    client.create_table(
        TableName=table,
        KeySchema=[{"AttributeName": "p", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in "pg"],
        GlobalSecondaryIndexes=[index],
        BillingMode="PAY_PER_REQUEST",
    )
    try:
        client.get_waiter("table_exists").wait(TableName=table, WaiterConfig={"Delay": 1})
        assert assign(http, table, s("")).error == VALIDATION
        assert assign(http, table, n(1)).error == "TransactionCanceledException"
    finally:
        client.delete_table(TableName=table)
