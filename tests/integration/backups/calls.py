"""Writes, backs up and reads tables through boto3."""

import pytest
from botocore.exceptions import ClientError

from tests.support.waiting import eventually


def back_up(client, table):
    return client.create_backup(TableName=table, BackupName="nightly")["BackupDetails"]["BackupArn"]


def put(client, table, **values):
    for key, value in values.items():
        if value is None:
            client.delete_item(TableName=table, Key={"id": {"S": key}})
        else:
            client.put_item(TableName=table, Item={"id": {"S": key}, "n": {"N": str(value)}})


def active(client, table):
    eventually(lambda: client.describe_table(TableName=table)["Table"]["TableStatus"] == "ACTIVE")
    return client.describe_table(TableName=table)["Table"]


def contents(client, table):
    active(client, table)
    return {each["id"]["S"]: int(each["n"]["N"]) for each in client.scan(TableName=table, ConsistentRead=True)["Items"]}


def refusal(call, **request):
    with pytest.raises(ClientError) as caught:
        call(**request)
    return "{Code}: {Message}".format(**caught.value.response["Error"])
