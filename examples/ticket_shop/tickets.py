"""A ticket shop with a bug for each behaviour that `pytest --trizone-check` tries. Its tests pass on any mock."""

import contextlib

import boto3
from boto3.dynamodb.conditions import Key
from botocore.exceptions import ClientError

dynamodb = boto3.resource("dynamodb", region_name="us-east-1")
users, tickets = dynamodb.Table("users"), dynamodb.Table("tickets")


def register(user, email):
    if users.query(IndexName="by-email", KeyConditionExpression=Key("email").eq(email))["Items"]:
        raise ValueError(f"{email} is taken")
    users.put_item(Item={"id": user, "email": email, "credit": 100})


def charge(user, price):
    users.update_item(Key={"id": user}, UpdateExpression="ADD credit :n", ExpressionAttributeValues={":n": -price})


def print_tickets(show, seats):
    puts = [{"PutRequest": {"Item": {"show": show, "seat": seat}}} for seat in seats]
    dynamodb.batch_write_item(RequestItems={"tickets": puts})


def seats_of(show):
    return [ticket["seat"] for ticket in tickets.query(KeyConditionExpression=Key("show").eq(show))["Items"]]


def book(user, show, seat):
    ticket = {"show": show, "seat": seat, "holder": user}
    put = {"TableName": "tickets", "Item": ticket, "ConditionExpression": "attribute_not_exists(holder)"}
    exists = {"TableName": "users", "Key": {"id": user}, "ConditionExpression": "attribute_exists(id)"}
    with contextlib.suppress(ClientError):  # "it was booked before"
        dynamodb.meta.client.transact_write_items(TransactItems=[{"Put": put}, {"ConditionCheck": exists}])


def award_points(event, _context):
    """Handle the stream of the table `tickets`."""
    for record in event["Records"]:
        key = {"id": record["dynamodb"]["NewImage"]["holder"]["S"]}
        points = users.get_item(Key=key, ConsistentRead=True)["Item"].get("points", 0)
        users.update_item(Key=key, UpdateExpression="SET points = :n", ExpressionAttributeValues={":n": points + 10})
