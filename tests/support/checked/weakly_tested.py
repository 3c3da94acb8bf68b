"""Programs whose tests have one item, fail anyway, send requests in any order, or never exhaust a loop."""

import random
import uuid
from concurrent.futures import ThreadPoolExecutor
from time import sleep

from boto3.dynamodb.conditions import Attr, Key

from batches import puts
from pages import ALL, names
from shop import client, key, table


def one_listed():
    return names(table.query(**ALL)["Items"])  # finds short-page


def one_counted():
    return table.scan(Select="COUNT")["Count"]  # finds short-page


def one_by_name():
    return {item["sk"]: item for item in table.scan()["Items"]}  # finds short-page


def one_deleted():
    for item in table.query(**ALL)["Items"]:  # finds short-page
        table.delete_item(Key=key(item["sk"]))
    return True


def one_written(wanted=("z",)):
    client.batch_write_item(RequestItems=puts(wanted))  # finds unprocessed
    return True


def one_and_never_more():
    client.batch_write_item(RequestItems=puts("z"))  # suspects unprocessed
    return True


def one_first():
    return names(table.query(**ALL)["Items"])[0]


def one_exists():
    return table.query(**ALL)["Count"] > 0


def one_or_an_error():
    found = table.query(**ALL)["Items"]
    return {"statusCode": 200, "body": "a"} if len(found) == 1 else {"statusCode": 500, "body": "a", "error": "two"}


def one_by_its_whole_key():
    return table.query(KeyConditionExpression=Key("pk").eq("p") & Key("sk").eq("a"))["Items"]


def one_with_a_token():
    page = table.query(**ALL)
    return page["Items"], page.get("LastEvaluatedKey")


def enter_job():
    table.put_item(Item=key("job"))


def finish_job_at_night():
    if "Item" in table.get_item(Key=key("job")):  # suspects stale-read
        table.put_item(Item=key("result"))


def unordered():
    return [item["sk"] for item in table.scan()["Items"]]  # finds short-page


def only_the_last_page():
    page = table.scan()  # finds short-page
    while "LastEvaluatedKey" in page:
        page = table.scan(ExclusiveStartKey=page["LastEvaluatedKey"])
    return names(page["Items"])


def in_any_order(count):
    with ThreadPoolExecutor(4) as pool:
        return sum(pool.map(count, random.sample("jklmnopqrstu", 12)))


def count_plainly(pk):
    return table.query(KeyConditionExpression=Key("pk").eq(pk))["Count"]  # finds short-page


def count_with_a_random_value(pk):
    request = {"KeyConditionExpression": Key("pk").eq(pk), "FilterExpression": Attr("id").ne(uuid.uuid4().hex)}
    return table.query(**request)["Count"]  # finds short-page


def retry_and_give_up(wanted):
    left = puts(wanted)
    for attempt in range(10):
        left = client.batch_write_item(RequestItems=left)["UnprocessedItems"]  # finds unprocessed
        if not left:
            return
        sleep(2**attempt)


def retry_with_a_typo(wanted):
    reply = client.batch_write_item(RequestItems=puts(wanted))  # finds unprocessed
    while reply["UnprocessedItems"]:
        reply = client.batch_write_item(RequestItems=reply["Unprocessed"])


def retry_while_there_is_time(wanted, context=None):
    left = puts(wanted)
    while left := client.batch_write_item(RequestItems=left)["UnprocessedItems"]:  # suspects unprocessed
        if context.get_remaining_time_in_millis() < 100:
            raise TimeoutError


def retry_and_raise(wanted):
    left = puts(wanted)
    for attempt in range(10):
        left = client.batch_write_item(RequestItems=left)["UnprocessedItems"]
        if not left:
            return
        sleep(2**attempt)
    raise TimeoutError


WITH_ONE_ITEM = [value for name, value in globals().items() if name.startswith("one_")]
RETRYING = [value for name, value in globals().items() if name.startswith("retry_")]
