"""Tables with low limits, and the errors that they give."""

from botocore.exceptions import ClientError

from tests.support.endpoint import new_table, random_name

KEY = {"p": {"S": "hot"}}


def units(read, write):
    return {"ProvisionedThroughput": {"ReadCapacityUnits": read, "WriteCapacityUnits": write}}


def maximum(read, write):
    return {"OnDemandThroughput": {"MaxReadRequestUnits": read, "MaxWriteRequestUnits": write}}


def create(client, capacity, index=None):
    request = new_table(random_name(), "p:S", **capacity)
    if "ProvisionedThroughput" in capacity:
        request["BillingMode"] = "PROVISIONED"
    if index is not None:
        request["AttributeDefinitions"].append({"AttributeName": "g", "AttributeType": "S"})
        keys = [{"AttributeName": "g", "KeyType": "HASH"}]
        request["GlobalSecondaryIndexes"] = [
            {"IndexName": "by-g", "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}, **index}
        ]
    client.create_table(**request)
    return request["TableName"]


def item(key="hot", kilobytes=200):
    return {"p": {"S": key}, "g": {"S": "open"}, "v": {"S": "x" * (kilobytes * 1000)}}


def read(client, table):
    client.get_item(TableName=table, Key=KEY, ConsistentRead=True)


def error_of(call, *arguments, **members):
    try:
        call(*arguments, **members)
    except ClientError as error:
        return error.response
    return None
