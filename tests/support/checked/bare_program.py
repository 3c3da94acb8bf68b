"""Stands in for a suite in another language: it needs no SDK, and starts at once. Its arguments name what it does.

Each run adds a line to runs.log.
"""

import json
import os
import random
import string
import sys
from http.client import HTTPConnection
from pathlib import Path

server = HTTPConnection(os.environ["AWS_ENDPOINT_URL_DYNAMODB"].removeprefix("http://"))


def call(operation, **body):
    headers = {"X-Amz-Target": f"DynamoDB_20120810.{operation}", "Content-Type": "application/x-amz-json-1.0"}
    server.request("POST", "/", json.dumps(body), headers)
    return json.load(server.getresponse())


def filled(table):
    key = {"AttributeName": "id"}
    schema = {"KeySchema": [key | {"KeyType": "HASH"}], "AttributeDefinitions": [key | {"AttributeType": "S"}]}
    call("CreateTable", TableName=table, BillingMode="PAY_PER_REQUEST", **schema)
    for name in "abcd":
        call("PutItem", TableName=table, Item={"id": {"S": name}})
    return table


def count_without(table, attribute, *, reads_on):
    """Scans as an expression builder would."""
    request = {"FilterExpression": "attribute_not_exists (#0)", "ExpressionAttributeNames": {"#0": attribute}}
    page = call("Scan", TableName=table, ConsistentRead=True, **request)
    count = page["Count"]
    while reads_on and "LastEvaluatedKey" in page:
        page = call("Scan", TableName=table, ConsistentRead=True, ExclusiveStartKey=page["LastEvaluatedKey"], **request)
        count += page["Count"]
    return count


def expect(count, test):
    if count != 4:
        case = f'<testcase classname="Parcels" name="{test}"><failure message="only {count}"/></testcase>'
        Path("reports").mkdir(exist_ok=True)
        Path("reports/TEST-Parcels.xml").write_text(f"<testsuite>{case}</testsuite>")
        sys.exit(1)


def parcels(*faulty):
    table = filled("parcels")
    for attribute in ("paid", "packed", "delivered"):
        expect(count_without(table, attribute, reads_on=attribute not in faulty), attribute)


def visits():
    table = filled("visits-" + "".join(random.choices(string.ascii_uppercase, k=12)))
    expect(count_without(table, "left", reads_on=False), "visits")


def cached_as_go_does():
    """Skips its test if it has passed with this GODEBUG, which Go counts among the inputs."""
    result = Path(f"passed with {os.environ.get('GODEBUG')}")
    if not result.exists():
        parcels("paid")
        result.touch()


def only_once():
    if Path("runs.log").read_text().count("\n") == 1:
        parcels("paid")


with open("runs.log", "a") as log:
    log.write("run\n")
globals()[sys.argv[1]](*sys.argv[2:])
