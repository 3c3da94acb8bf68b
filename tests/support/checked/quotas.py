"""Programs that admit a user's key only below a limit."""

import uuid

from boto3.dynamodb.conditions import Attr, Key

from shop import key, table


def count(user):
    return table.query(KeyConditionExpression=Key("pk").eq(user), Select="COUNT", ConsistentRead=True)["Count"]


def used(user):
    return table.get_item(Key=key("used", user), ConsistentRead=True).get("Item", {}).get("n", 0)


def add_or_raise(user, limit):
    if count(user) >= limit:
        raise PermissionError
    table.put_item(Item=key(uuid.uuid4().hex, user))  # finds race


def add_if_there_is_room(user, limit):
    if count(user) < limit:
        table.put_item(Item=key(uuid.uuid4().hex, user))  # finds race


def add_to_a_counter(user, limit):
    if used(user) < limit:
        adding = {"UpdateExpression": "ADD n :n", "ExpressionAttributeValues": {":n": 1}}
        table.update_item(Key=key("used", user), **adding)  # finds race


def add_with_a_condition(user, limit):
    if used(user) < limit:
        adding = {"UpdateExpression": "ADD n :n", "ExpressionAttributeValues": {":n": 1}}
        has_room = Attr("n").not_exists() | Attr("n").lt(limit)
        table.update_item(Key=key("used", user), ConditionExpression=has_room, **adding)
