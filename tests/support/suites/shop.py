"""An application that makes its own clients, in each of the usual ways."""

from functools import cache

import boto3

AT_IMPORT = boto3.client("dynamodb", "eu-west-2")
KEY = {"id": {"S": "1"}}


@cache
def cached():
    return fresh()


def fresh(region="eu-west-2", **options):
    return boto3.client("dynamodb", region, **options)


def definition(name="orders"):
    return {
        "TableName": name,
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    }


def create(name="orders", client=AT_IMPORT, **members):
    return client.create_table(**definition(name), **members)["TableDescription"]


def charge(client=AT_IMPORT):
    add = {"UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}
    return int(client.update_item(TableName="orders", Key=KEY, ReturnValues="ALL_NEW", **add)["Attributes"]["n"]["N"])


def tables(client=AT_IMPORT):
    reply = client.list_tables()
    assert reply["ResponseMetadata"]["HTTPHeaders"]["server"] == "Trizone"
    return reply["TableNames"]
