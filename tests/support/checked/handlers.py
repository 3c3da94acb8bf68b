"""Handlers of a stream, which note in the table "shop" each record that they get."""

import functools
import time
import uuid
from contextlib import suppress

import boto3

from shop import key


@functools.cache
def table_at(endpoint):
    return boto3.Session("any", "any").resource("dynamodb", "us-east-1", endpoint_url=endpoint).Table("shop")


def table():
    return table_at(endpoints[-1])


endpoints = [None]


def only_once(handler):
    @functools.wraps(handler)
    def guarded(event, context):
        mark = key(event["Records"][0]["eventID"], "marks")
        if "Item" not in table().get_item(Key=mark, ConsistentRead=True):
            handler(event, context)
            table().put_item(Item=mark)  # finds race

    return guarded


def note_by_adding(event, _context):
    for _ in event["Records"]:
        values = {"UpdateExpression": "ADD seen :one", "ExpressionAttributeValues": {":one": 1}}
        table().update_item(Key=key("note", "notes"), **values)  # finds duplicate-batch lost-reply


def note_under_a_new_id(event, _context):
    for _ in event["Records"]:
        table().put_item(Item=key(uuid.uuid4().hex, "notes") | {"seen": 1})  # finds duplicate-batch


def note_strictly(event, _context):
    for record in event["Records"]:
        item = key(record["eventID"], "notes") | {"seen": 1}
        table().put_item(Item=item, ConditionExpression="attribute_not_exists(pk)")  # finds duplicate-batch lost-reply


def note_by_the_event_id(event, _context):
    with table().batch_writer() as writer:
        for record in event["Records"]:
            writer.put_item(Item=key(record["eventID"], "notes") | {"seen": 1, "at": time.time_ns()})


def note_unless_known(event, _context):
    for record in event["Records"]:
        with suppress(table().meta.client.exceptions.ConditionalCheckFailedException):
            item = key(record["eventID"], "notes") | {"seen": 1}
            table().put_item(Item=item, ConditionExpression="attribute_not_exists(pk)")


@only_once
def note_behind_a_decorator(_event, _context):
    table().put_item(Item=key(uuid.uuid4().hex, "notes") | {"seen": 1})


class Tally:
    def handle(self, event, _context):
        for record in event["Records"]:
            if record["eventName"] == "INSERT":
                table().put_item(Item=key("note", "notes") | {"seen": 1})
            else:
                values = {"UpdateExpression": "ADD seen :one", "ExpressionAttributeValues": {":one": 1}}
                table().update_item(Key=key("note", "notes"), **values)  # finds duplicate-batch lost-reply


HANDLERS = [value for name, value in globals().items() if name.startswith("note_")]
