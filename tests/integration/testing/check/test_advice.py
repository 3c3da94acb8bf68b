"""Each fix that the check advises removes its bug, as the stored data shows. The check itself takes no part.

A story runs a program under the behaviour, with or without the fix, and returns whether the result is right.
"""

from contextlib import suppress
from functools import partial

import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from trizone.testing.check.advice import ADVICE

NAMES = "abcd"
ADD = {"Key": {"pk": "a"}, "UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": 1}}


class Shop:
    """A table whose items a to d have n = 0."""

    def __init__(self, cluster):
        self.faults = cluster.faults
        self.table = cluster.resource(config=Config(retries={"mode": "legacy", "max_attempts": 1})).create_table(
            TableName="shop",
            KeySchema=[{"AttributeName": "pk", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "pk", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
        )
        self.client = self.table.meta.client
        for name in NAMES:
            self.table.put_item(Item={"pk": name, "n": 0})

    def get(self, name, is_consistent=True):
        return self.table.get_item(Key={"pk": name}, ConsistentRead=is_consistent).get("Item")

    def transact(self, *actions):
        items = [{"Put" if "Item" in each else "Update": {"TableName": "shop", **each}} for each in actions]
        self.client.transact_write_items(TransactItems=items)

    def before_write(self, rival, number=1):
        """Call `rival` just before a write is sent. An SDK's retry counts as another."""
        waiting = [rival, *[None] * (number - 1)]

        def on_send(**_):
            if waiting and (action := waiting.pop()):
                action()

        for operation in ("PutItem", "UpdateItem", "TransactWriteItems"):
            self.client.meta.events.register(f"before-send.dynamodb.{operation}", on_send)


def new(name):
    return {"Item": {"pk": name}, "ConditionExpression": "attribute_not_exists(pk)"}


def reasons(error):
    return {each["Code"] for each in error.response["CancellationReasons"]}


def count(shop, is_fixed, is_consistent=True):
    if is_fixed:
        shop.transact(ADD)
    else:
        shop.table.put_item(Item={"pk": "a", "n": shop.get("a", is_consistent)["n"] + 1})


def a_batch_is_cut(shop, is_fixed):
    left = {"shop": [{"DeleteRequest": {"Key": {"pk": name}}} for name in NAMES]}
    with shop.faults.unprocessed():
        left = shop.client.batch_write_item(RequestItems=left)["UnprocessedItems"]
        while is_fixed and left:
            left = shop.client.batch_write_item(RequestItems=left)["UnprocessedItems"]
    return not any(map(shop.get, NAMES))


def a_page_is_empty(shop, is_fixed):
    with shop.faults.empty_page(next=1):
        pages = shop.client.get_paginator("scan").paginate(TableName="shop") if is_fixed else [shop.table.scan()]
        return sum(page["Count"] for page in pages) == len(NAMES)


def another_client_writes_before_the_retry(shop, is_fixed):
    """A request's id in the item is no fix, because the other client replaces it."""

    def add(request):
        if is_fixed:
            shop.transact(ADD)
            return
        shop.table.update_item(
            Key={"pk": "a"},
            UpdateExpression="ADD n :one SET request_id = :id",
            ConditionExpression="NOT request_id = :id",
            ExpressionAttributeValues={":one": 1, ":id": request},
        )

    shop.before_write(partial(add, "other"), number=2)
    with shop.faults.lost_reply(next=1):
        add("own")
    return shop.get("a")["n"] == 2


def a_creation_loses_its_reply(shop, is_fixed):
    with shop.faults.lost_reply(next=1), suppress(ClientError):
        if is_fixed:
            shop.transact(new("e"))
        else:
            shop.table.put_item(**new("e"))
        return True
    return False


def a_write_is_read_back(shop, is_fixed):
    with shop.faults.stale_reads(60):
        returned = shop.table.update_item(**ADD, ReturnValues="ALL_NEW")["Attributes"]
        return returned["n"] == shop.get("a", is_consistent=is_fixed)["n"] == 1


def a_counter_is_read_stale(shop, is_fixed):
    with shop.faults.stale_reads(60):
        for _ in range(2):
            count(shop, is_fixed, is_consistent=False)
    return shop.get("a")["n"] == 2


def two_counts_overlap(shop, is_fixed):
    """ConsistentRead is no fix. The fix must also survive the SDK's retry."""
    shop.before_write(partial(count, shop, is_fixed))
    with shop.faults.lost_reply(next=1):
        count(shop, is_fixed)
    return shop.get("a")["n"] == 2


def two_users_want_one_address(shop, is_fixed):
    def users():
        return [item for item in shop.table.scan(ConsistentRead=True)["Items"] if "email" in item]

    def register(name):
        user = {"Item": {"pk": name, "email": "x"}}
        if is_fixed:
            with suppress(ClientError):
                shop.transact(user, new("EMAIL#x"))
        elif not users():
            shop.table.put_item(**user)

    shop.before_write(partial(register, "one"))
    register("other")
    return len(users()) == 1


def an_item_is_deleted_meanwhile(shop, is_fixed):
    item = shop.get("a")
    shop.table.delete_item(Key={"pk": "a"})
    if is_fixed:
        with suppress(ClientError):
            shop.table.update_item(**ADD, ConditionExpression="attribute_exists(pk)")
    else:
        shop.table.put_item(Item=item | {"n": 1})
    return shop.get("a") is None


def a_transaction_meets_a_conflict(shop, is_fixed):
    with shop.faults.conflict(next=1):
        try:
            shop.transact(ADD)
        except ClientError as error:
            if is_fixed and "TransactionConflict" in reasons(error):
                shop.transact(ADD)
    return shop.get("a")["n"] == 1


def a_batch_of_records_comes_twice(shop, is_fixed):
    for event_id in ["1", "2"] * 2:
        try:
            shop.transact(*([ADD, new(event_id)] if is_fixed else [ADD]))
        except ClientError as error:
            if "ConditionalCheckFailed" not in reasons(error):
                raise
    return shop.get("a")["n"] == 2


def the_second_write_fails(shop, is_fixed):
    def ship():
        if shop.get("shipped"):
            return
        if is_fixed:
            shop.transact(new("shipped"), new("invoice"))
        else:
            shop.table.put_item(**new("shipped"))
            shop.table.put_item(**new("invoice"))

    with shop.faults.throttle(table="shop", key={"pk": "invoice"}), pytest.raises(ClientError):
        ship()
    ship()
    return shop.get("invoice") is not None


STORIES = {
    "unprocessed": [a_batch_is_cut],
    "short-page": [a_page_is_empty],
    "lost-reply": [another_client_writes_before_the_retry, a_creation_loses_its_reply],
    "stale-read": [a_write_is_read_back],
    "deciding-read": [a_counter_is_read_stale, two_counts_overlap, two_users_want_one_address],
    "conflict": [a_transaction_meets_a_conflict],
    "duplicate-batch": [a_batch_of_records_comes_twice],
    "race": [two_counts_overlap],
    "check-then-write": [two_users_want_one_address],
    "deleted-item": [an_item_is_deleted_meanwhile],
    "failed-write": [the_second_write_fails],
}


@pytest.mark.parametrize("is_fixed", [False, True])
@pytest.mark.parametrize("story", list(dict.fromkeys(story for name in ADVICE for story in STORIES[name])))
def test_the_result_is_right_only_with_the_advised_fix(trizone_cluster, story, is_fixed):
    assert story(Shop(trizone_cluster), is_fixed) is is_fixed
