"""Programs that read after their own writes."""

import uuid
from contextlib import suppress

from boto3.dynamodb.conditions import Key

from shop import client, key, table, typed

FAILED = client.exceptions.ConditionalCheckFailedException


def save_and_get(n):
    table.put_item(Item=key("a") | {"n": n})
    return table.get_item(Key=key("a"))["Item"]["n"]  # finds stale-read


def save_and_query(n):
    table.put_item(Item=key("a") | {"n": n})
    pages = client.get_paginator("scan").paginate(TableName="shop", Limit=1)
    return max(int(item["n"]["N"]) for page in pages for item in page["Items"])  # finds stale-read


def save_and_get_strongly(n):
    table.put_item(Item=key("a") | {"n": n})
    return table.get_item(Key=key("a"), ConsistentRead=True)["Item"]["n"]


def save_and_poll(n):
    table.put_item(Item=key("a") | {"n": n})
    while client.get_item(TableName="shop", Key=typed("a"))["Item"]["n"] != {"N": str(n)}:
        pass
    return n


def save(n):
    table.put_item(Item=key("a") | {"n": n})


def load():
    return table.get_item(Key=key("a"))["Item"]["n"]


def bump_blindly():
    seen = table.get_item(Key=key("a"))["Item"]  # finds stale-read
    table.put_item(Item=seen | {"n": seen["n"] + 1})  # finds race


def bump_with_a_condition():
    seen, mark = table.get_item(Key=key("a"))["Item"]["n"], uuid.uuid4().hex
    condition = {
        "ConditionExpression": "n = :n OR mark = :mark",
        "ExpressionAttributeValues": {":n": seen, ":mark": mark},
    }
    table.put_item(Item=key("a") | {"n": seen + 1, "mark": mark}, **condition)


def register_by_the_index(email):
    if table.query(IndexName="by-email", KeyConditionExpression=Key("email").eq(email))["Count"]:  # finds stale-read
        return False
    table.put_item(Item=key("user", uuid.uuid4().hex) | {"email": email})  # finds race
    return True


def register_with_a_marker(email):
    if table.query(IndexName="by-email", KeyConditionExpression=Key("email").eq(email))["Count"]:
        return False
    mark = uuid.uuid4().hex
    condition = {
        "ConditionExpression": "attribute_not_exists(pk) OR mark = :m",
        "ExpressionAttributeValues": {":m": mark},
    }
    with suppress(FAILED):
        table.put_item(Item=key("user", email) | {"email": email, "mark": mark}, **condition)
        return True
    return False


def join_and_count(email):
    table.put_item(Item=key("user", email) | {"email": email})
    table.put_item(Item=key("joined", "log"))
    return table.query(IndexName="by-email", KeyConditionExpression=Key("email").eq(email))["Count"]  # finds stale-read


def ship_unless_held():
    if table.get_item(Key=key("a"))["Item"]["n"]:  # finds stale-read
        return False
    table.put_item(Item=key("parcel"))
    return True


SAVERS = [save_and_get, save_and_query, save_and_get_strongly, save_and_poll]
