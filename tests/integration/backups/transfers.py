"""Starts exports and imports, and reads their results."""

import json
import time
import uuid

KEYS = {
    "AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "N"}],
    "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
    "BillingMode": "PAY_PER_REQUEST",
}
EVERY_TYPE = {
    "text": {"S": "Zürich\n\"'"},
    "exact": {"N": "1234567890123456789012345678901234567.8"},
    "null": {"NULL": True},
    "nested value": {"L": [{"M": {"b": {"B": b"\0\xff"}}}, {"BOOL": False}]},
    "sets": {"L": [{"SS": ["a"]}, {"NS": ["-1"]}, {"BS": [b"x"]}]},
}


def new_table(client, count=0):
    arn = client.create_table(TableName=uuid.uuid4().hex, **KEYS)["TableDescription"]["TableArn"]
    for number in range(count):
        client.put_item(TableName=arn, Item={"pk": {"N": str(number)}, **EVERY_TYPE})
    return arn


def items(client, table):
    return sorted(client.scan(TableName=table, ConsistentRead=True)["Items"], key=lambda item: int(item["pk"]["N"]))


def ended(client, started):
    """The final description of the job that a response describes."""
    member = next(name for name in started if name.endswith("Description"))
    describe, arn = {
        "ExportDescription": (client.describe_export, "ExportArn"),
        "ImportTableDescription": (client.describe_import, "ImportArn"),
        "BulkOperationDescription": (client.describe_bulk_operation, "BulkOperationArn"),
    }[member]
    while "EndTime" not in (found := describe(**{arn: started[member][arn]})[member]):
        time.sleep(0.01)
    return found


def start_import(client, bucket, prefix="", name="", **members):
    return client.import_table(
        S3BucketSource={"S3Bucket": bucket, "S3KeyPrefix": prefix},
        TableCreationParameters={"TableName": name or uuid.uuid4().hex, **KEYS},
        **{"InputFormat": "DYNAMODB_JSON", **members},
    )


def lines(numbers):
    return "".join(json.dumps({"Item": {"pk": {"N": str(number)}}}) + "\n" for number in numbers)
