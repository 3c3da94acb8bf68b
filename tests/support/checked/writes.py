"""Programs whose writes may be retried, or may meet a conflict."""

import time
import uuid
from contextlib import suppress

from botocore.exceptions import ClientError

from shop import client, key, table, typed

ADD = {"UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}
INCREMENT = [{"Update": {"TableName": "shop", "Key": typed("a"), **ADD}}]
FAILED = client.exceptions.ConditionalCheckFailedException
CANCELLED = client.exceptions.TransactionCanceledException


def count_by_adding():
    client.update_item(TableName="shop", Key=typed("a"), **ADD)  # finds lost-reply


def count_by_statement():
    client.execute_statement(Statement="UPDATE shop SET n = n + 1 WHERE pk = 'p' AND sk = 'a'")  # finds lost-reply


def count_optimistically():
    while True:
        seen = table.get_item(Key=key("a"), ConsistentRead=True)["Item"]["n"]
        with suppress(FAILED):
            values = {"ConditionExpression": "n = :n", "ExpressionAttributeValues": {":n": seen}}
            table.put_item(Item=key("a") | {"n": seen + 1}, **values)  # finds lost-reply
            return


def count_with_a_request_id():
    with suppress(FAILED):
        table.update_item(
            Key=key("a"),
            UpdateExpression="ADD n :one SET request_id = :id, changed = :now",
            ConditionExpression="NOT request_id = :id",
            ExpressionAttributeValues={":one": 1, ":id": uuid.uuid4().hex, ":now": time.time_ns()},
        )


def count_in_a_transaction():
    client.transact_write_items(TransactItems=INCREMENT)


def count_and_retry():
    for attempt in range(3):
        try:
            client.transact_write_items(TransactItems=INCREMENT)
            return
        except CANCELLED:
            if attempt == 2:
                raise


def count_and_say_so():
    try:
        client.transact_write_items(TransactItems=INCREMENT)
    except CANCELLED:
        return False
    return True


def count_with_a_status():
    try:
        client.transact_write_items(TransactItems=INCREMENT)
    except CANCELLED:
        return {"statusCode": 409, "id": uuid.uuid4().hex}
    return {"statusCode": 200, "id": uuid.uuid4().hex}


def count_and_swallow():
    with suppress(ClientError):
        client.transact_write_items(TransactItems=INCREMENT)  # finds conflict


def count_and_claim_success():
    try:
        client.transact_write_items(TransactItems=INCREMENT)  # finds conflict
    except CANCELLED:
        print("a duplicate")
    return {"statusCode": 200, "id": uuid.uuid4().hex}


def count_and_read_back():
    with suppress(CANCELLED):
        client.transact_write_items(TransactItems=INCREMENT)  # finds conflict
    return {"n": table.get_item(Key=key("a"), ConsistentRead=True)["Item"]["n"]}


def _increment():
    update = {"Statement": "UPDATE shop SET n = n + 1 WHERE pk = 'p' AND sk = 'a'"}
    client.execute_transaction(TransactStatements=[update])  # finds conflict


def count_and_swallow_further_out():
    with suppress(Exception):
        _increment()


def add_to_each_and_swallow(names):
    for name in names:
        with suppress(CANCELLED):
            update = {"TableName": "shop", "Key": typed(name), **ADD}
            client.transact_write_items(TransactItems=[{"Update": update}])  # finds conflict


def add_to_each_and_retry(names):
    left = list(names)
    while left:
        with suppress(CANCELLED):
            client.transact_write_items(TransactItems=[{"Update": {"TableName": "shop", "Key": typed(left[0]), **ADD}}])
            del left[0]


def create_strictly():
    table.put_item(Item=key("new"), ConditionExpression="attribute_not_exists(pk)")  # finds lost-reply
    return True


def create_by_looking_at_the_old_item():
    return "Attributes" not in table.put_item(Item=key("new"), ReturnValues="ALL_OLD")  # finds lost-reply


def create_and_recognize_it():
    item = key("new") | {"creator": uuid.uuid4().hex}
    try:
        table.put_item(Item=item, ConditionExpression="attribute_not_exists(pk)")
    except FAILED:
        return table.get_item(Key=key("new"), ConsistentRead=True)["Item"] == item
    return True


def create_plainly():
    table.put_item(Item=key("new"))
    return True


COUNTERS = [value for name, value in globals().items() if name.startswith("count_")]
CREATORS = [value for name, value in globals().items() if name.startswith("create_")]
