"""A client token belongs to one request, whatever items it names. Items of two tables never share a partition."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.endpoint import random_name, refused, s

MISMATCH = "IdempotentParameterMismatchException"
PLACES = [("simple",), ("strings",), ("simple", "strings")]


@pytest.fixture
def puts(simple, strings):
    def new_items(places, **more):
        targets = {"simple": (simple, {"p": s()}), "strings": (strings, {"p": s(), "c": s()})}
        return [{"Put": {"TableName": targets[each][0], "Item": targets[each][1], **more}} for each in places]

    return new_items


def is_written(client, actions):
    put = actions[0]["Put"]
    return "Item" in client.get_item(TableName=put["TableName"], Key=put["Item"], ConsistentRead=True)


@pytest.mark.parametrize("first", PLACES[1:])
@pytest.mark.parametrize("second", PLACES)
def test_a_used_token_refuses_other_items(client, puts, first, second):
    token, done = random_name(), puts(first, ConditionExpression="attribute_not_exists(p)")
    client.transact_write_items(TransactItems=done, ClientRequestToken=token)
    for other in (puts(second), puts(second, ConditionExpression="attribute_exists(p)")):
        with refused(MISMATCH, "used with different request parameters within the idempotency window"):
            client.transact_write_items(TransactItems=other, ClientRequestToken=token)
        assert not is_written(client, other)
    client.transact_write_items(TransactItems=done, ClientRequestToken=token)


@pytest.mark.parametrize("places", PLACES[1:])
def test_a_cancelled_transaction_leaves_its_token_free(client, puts, places):
    token, failing, other = random_name(), puts(places, ConditionExpression="attribute_exists(p)"), puts(places)
    with refused("TransactionCanceledException"):
        client.transact_write_items(TransactItems=failing, ClientRequestToken=token)
    client.transact_write_items(TransactItems=other, ClientRequestToken=token)
    assert is_written(client, other)


@pytest.mark.parametrize("option", [{"ReturnConsumedCapacity": "TOTAL"}, {"ReturnItemCollectionMetrics": "SIZE"}])
def test_response_options_are_part_of_the_request(client, puts, option):
    request = {"TransactItems": puts(["simple"]), "ClientRequestToken": random_name()}
    client.transact_write_items(**request)
    with refused(MISMATCH):
        client.transact_write_items(**request, **option)


def test_one_of_concurrent_requests_gets_the_token(client, http, puts):
    token, requests = random_name(), [puts(places) for places in PLACES * 3]

    def send(actions):
        return http.send("TransactWriteItems", {"TransactItems": actions, "ClientRequestToken": token}).error

    with ThreadPoolExecutor(len(requests)) as pool:
        errors = list(pool.map(send, requests))
    assert sorted(errors) == ["", *[MISMATCH] * 8]
    assert [is_written(client, actions) for actions in requests] == [not error for error in errors]
