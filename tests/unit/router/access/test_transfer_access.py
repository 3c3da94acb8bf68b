"""Exports and imports need permission for the table and for every object under the prefix."""

import pytest

from tests.support.samples.access import ORDERS, account, allow, deny, may, policy
from trizone.router.admin.policy_lint import policy_warnings

BUCKET = "arn:aws:s3:::data"
S3 = f"{BUCKET}/"
SOURCE = {"S3Bucket": "data", "S3KeyPrefix": "ada/"}
IMPORT = {"S3BucketSource": SOURCE, "TableCreationParameters": {"TableName": "Orders"}}
BULK = {"TableName": "Orders", "InputS3Configuration": SOURCE, "OutputS3Configuration": SOURCE}


@pytest.mark.parametrize(
    ("operation", "body", "on_objects"),
    [
        ("ExportTableToPointInTime", {"TableArn": ORDERS, "S3Bucket": "data", "S3Prefix": "/ada"}, ["PutObject"]),
        ("ImportTable", IMPORT, ["GetObject"]),
        ("StartBulkPutItems", BULK, ["GetObject", "PutObject"]),
        ("DescribeExport", {"ExportArn": f"{ORDERS}/export/1"}, []),
        ("DescribeImport", {"ImportArn": f"{ORDERS}/import/1"}, []),
        ("CancelBulkOperation", {"BulkOperationArn": f"{ORDERS}/bulk-operation/1"}, []),
    ],
)
def test_each_permission_is_needed(operation, body, on_objects):
    needed = [allow(f"dynamodb:{operation}", ORDERS + "*"), *(allow(f"s3:{each}", S3 + "ada/*") for each in on_objects)]
    needed += [allow("s3:ListBucket", BUCKET)] if operation == "ImportTable" else []
    assert may(account(*needed), operation, body)
    assert policy_warnings(policy(*needed), "000000000000", ["us-east-1"]) == []
    for missing in needed:
        others = [each for each in needed if each is not missing]
        assert not may(account(allow("dynamodb:Scan"), *others), operation, body)


@pytest.mark.parametrize(
    ("statements", "allowed"),
    [
        ([allow("s3:*", [BUCKET, S3 + "${aws:username}/*"])], True),
        ([allow("s3:*", [BUCKET, S3 + "ada/public/*"])], False),
        ([allow("s3:*", [BUCKET, S3 + "ada/?"])], False),
        ([allow("s3:*"), deny("s3:*", S3 + "ada/secret.csv")], False),
        ([allow("s3:*"), deny("s3:*", S3 + "*.key")], False),
        ([allow("s3:*"), deny("s3:*", S3 + "bob/*")], True),
        ([{"Effect": "Allow", "Action": "s3:*", "NotResource": S3 + "ada/secret/*"}], False),
        ([allow("s3:*"), {"Effect": "Deny", "Action": "s3:*", "NotResource": [S3 + "ada/*", BUCKET]}], True),
        ([allow("s3:*"), {"Effect": "Deny", "Action": "s3:*", "NotResource": S3 + "ada/*"}], False),  # the listing
        ([allow("s3:*"), deny("s3:ListBucket", BUCKET)], False),
        ([allow("s3:*"), deny("s3:ListBucket", f"{BUCKET}-2")], True),
        ([allow("s3:*"), deny("s3:ListBucket", BUCKET, StringNotLike={"s3:prefix": "ada/*"})], True),
        ([allow("s3:*"), deny("s3:ListBucket", BUCKET, StringNotLike={"s3:prefix": "bob/*"})], False),
    ],
)
def test_the_whole_prefix_must_be_allowed(statements, allowed):
    assert may(account(allow(), *statements), "ImportTable", IMPORT) is allowed
