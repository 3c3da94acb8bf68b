"""Programs that read and then write. A comment "suspects race" marks a line whose race is only possible."""

import asyncio
import functools
import threading
import time
import uuid
from contextlib import contextmanager, suppress

from boto3.dynamodb.conditions import Attr, Key

from shop import client, key, table

FAILED = client.exceptions.ConditionalCheckFailedException
LOCK = threading.Lock()
ASYNC_LOCK = asyncio.Lock()


def get(name):
    return table.get_item(Key=key(name), ConsistentRead=True).get("Item")


def put(item):
    table.put_item(Item=item)


def rows(pk):
    return table.query(KeyConditionExpression=Key("pk").eq(pk), ConsistentRead=True)["Items"]


@contextmanager
def lock_item():
    while True:
        with suppress(FAILED):
            table.put_item(Item=key("LOCK"), ConditionExpression="attribute_not_exists(pk)")
            break
        time.sleep(0.01)
    try:
        yield
    finally:
        table.delete_item(Key=key("LOCK"))


def locked(function):
    @functools.wraps(function)
    def guarded(*arguments):
        with LOCK:
            return function(*arguments)

    return guarded


def add_plainly(request):
    item = get(request.pop("name"))  # the second call needs the argument as it was
    put(item | {"n": item["n"] + 1, "at": time.time_ns()})  # finds race


def add_if_it_exists(request):
    item = get(request["name"])
    table.put_item(Item=item | {"n": item["n"] + 1}, ConditionExpression=Attr("pk").exists())  # finds race


async def add_in_a_coroutine(request):
    item = await asyncio.to_thread(get, request["name"])
    await asyncio.to_thread(put, item | {"n": item["n"] + 1})  # finds race


def add_below_a_limit(request):
    if get(request["name"])["n"] < 1:
        table.update_item(Key=key("a"), UpdateExpression="ADD n :n", ExpressionAttributeValues={":n": 1})  # finds race


def add_with_a_condition(request):
    item = get(request["name"])
    table.put_item(Item=item | {"n": item["n"] + 1}, ConditionExpression=Attr("n").eq(item["n"]))


def add_atomically(request):
    if get(request["name"]):
        update = {"UpdateExpression": "ADD n :n", "ExpressionAttributeValues": {":n": 1}}
        table.update_item(Key=key("a"), ConditionExpression="attribute_exists(pk)", **update)


def add_in_a_transaction(request):
    item = get(request["name"])
    condition = {"ConditionExpression": "n = :n", "ExpressionAttributeValues": {":n": item["n"]}}
    action = {"TableName": "shop", "Item": item | {"n": item["n"] + 1}, **condition}
    table.meta.client.transact_write_items(TransactItems=[{"Put": action}])


@locked
def add_under_a_lock(request):
    item = get(request["name"])
    put(item | {"n": item["n"] + 1})


def add_and_lock_too_late(request):
    item = get(request["name"])
    with LOCK:
        put(item | {"n": item["n"] + 1})  # finds race


def add_and_lock_after_two_reads(request):
    if get(request["name"]):
        item = get(request["name"])
        with LOCK:
            put(item | {"n": item["n"] + 1})  # finds race


def add_after_reading_again_under_a_lock(request):
    if get(request["name"]):
        with LOCK:
            item = get(request["name"])
            put(item | {"n": item["n"] + 1})


def add_with_a_condition_from_a_later_read(request):
    item = get(request["name"])
    condition = Attr("n").eq(get(request["name"])["n"])
    table.put_item(Item=item | {"n": item["n"] + 1}, ConditionExpression=condition)  # finds race


async def add_under_an_async_lock(request):
    async with ASYNC_LOCK:
        item = get(request["name"])
        put(item | {"n": item["n"] + 1})


def add_under_a_lock_item(request):
    with lock_item():
        item = get(request["name"])
        put(item | {"n": item["n"] + 1})


def rename():
    put(get("a") | {"name": "fern"})  # finds race


def rename_unless_archived():
    table.put_item(Item=get("a") | {"name": "fern"}, ConditionExpression=Attr("archived").not_exists())  # finds race


def mark_if_it_exists():
    if get("a"):
        values = {":x": 1}
        table.update_item(Key=key("a"), UpdateExpression="SET x = :x", ExpressionAttributeValues=values)  # finds race


def mark_or_create():
    get("a")
    table.update_item(Key=key("a"), UpdateExpression="SET x = :x", ExpressionAttributeValues={":x": 1})


def tag():
    values = {":tags": (get("a") or {}).get("tags", set()) | {"green"}}
    table.update_item(Key=key("a"), UpdateExpression="SET tags = :tags", ExpressionAttributeValues=values)  # finds race


def tag_atomically():
    get("a")
    table.update_item(Key=key("a"), UpdateExpression="ADD tags :tags", ExpressionAttributeValues={":tags": {"green"}})


def remove():
    if not get("a"):
        return False
    table.delete_item(Key=key("a"))  # suspects race
    return True


def create_unless_taken():
    if get("new"):
        return {"statusCode": 409}
    put(key("new"))  # finds race
    return {"statusCode": 201}


def create_under_a_random_id():
    if not rows("users"):
        put(key(uuid.uuid4().hex, "users"))  # finds race


def create_with_the_next_number():
    put(key(str(len(rows("invoices"))), "invoices"))  # finds race


def create_the_next_and_the_latest_edition():
    number = len(rows("editions"))
    put(key(str(number), "editions"))  # finds race
    if number:
        put(key(str(number - 1), "editions") | {"superseded": True})
    put(key("latest"))


def create_or_update_with_a_note():
    if get("new"):
        put(key(uuid.uuid4().hex, "notes"))
    table.update_item(Key=key("new"), UpdateExpression="SET x = :x", ExpressionAttributeValues={":x": 1})


def create_or_replace_with_a_note():
    if get("new"):
        put(key(uuid.uuid4().hex, "notes"))
    put(key("new"))


def get_or_create_a_secret():
    item = get("secret")
    if not item:
        item = key("secret") | {"value": uuid.uuid4().hex}
        put(item)  # finds race
    return item["value"]


def fill_a_cache():
    item = get("cached")
    if not item:
        item = key("cached") | {"errors": 0, "at": time.time_ns()}
        put(item)
    return item


def redeem_a_code():
    if get("b"):
        put(key(uuid.uuid4().hex, "tokens"))
        table.delete_item(Key=key("b"))  # finds race


def ship():
    if not get("shipped"):
        put(key("shipped"))
        put(key("invoice"))  # suspects race


def ship_safely():
    if not get("shipped"):
        put(key("invoice"))
        put(key("shipped"))


ADDERS = [value for name, value in globals().items() if name.startswith("add_")]
CHANGERS = [
    rename,
    rename_unless_archived,
    mark_if_it_exists,
    mark_or_create,
    tag,
    tag_atomically,
    remove,
    redeem_a_code,
]
CREATORS = [value for name, value in globals().items() if name.startswith(("create_", "get_or", "fill_", "ship"))]
