"""The permissions that backups and restores need."""

import pytest

from tests.support.samples.access import ORDERS, account, allow, may, policy
from trizone.router.admin.policy_lint import policy_warnings

BACKUP = f"{ORDERS}/backup/01700000000000-0123abcd"
AWAY = ORDERS.replace("us-east-1", "eu-west-1")
TARGET = {"TargetTableName": "Copy"}
ON_TARGET = ("Scan", "Query", "GetItem", "PutItem", "UpdateItem", "DeleteItem", "BatchWriteItem")


@pytest.mark.parametrize(
    ("operation", "body", "resource"),
    [
        ("CreateBackup", {"TableName": "Orders"}, ORDERS),
        ("UpdateContinuousBackups", {"TableName": ORDERS}, ORDERS),
        ("DescribeContinuousBackups", {"TableName": "Orders"}, ORDERS),
        ("ListBackups", {"TableName": "Orders"}, f"{ORDERS}/backup/*"),
        ("DescribeBackup", {"BackupArn": BACKUP}, BACKUP),
        ("DeleteBackup", {"BackupArn": BACKUP}, BACKUP),
        ("RestoreTableFromBackup", {"BackupArn": BACKUP, **TARGET}, BACKUP),
        ("RestoreTableToPointInTime", {"SourceTableName": "Orders", **TARGET}, ORDERS),
        ("RestoreTableToPointInTime", {"SourceTableArn": ORDERS, **TARGET}, ORDERS),
        ("RestoreTableToPointInTime", {"SourceTableArn": AWAY, **TARGET}, AWAY),
    ],
)
def test_each_permission_is_needed(operation, body, resource):
    needed = [allow(f"dynamodb:{operation}", resource)]
    if "TargetTableName" in body:
        needed += [allow(f"dynamodb:{each}", ORDERS.replace("Orders", "Copy")) for each in (operation, *ON_TARGET)]
    assert may(account(*needed), operation, body)
    assert policy_warnings(policy(*needed), "000000000000", ["us-east-1", "eu-west-1"]) == []
    elsewhere = allow("dynamodb:*", ORDERS.replace("Orders", "Other*"))
    for missing in needed:
        assert not may(account(elsewhere, *(each for each in needed if each is not missing)), operation, body)


def test_one_table_does_not_allow_listing_the_backups_of_all():
    assert not may(account(allow("dynamodb:*", f"{ORDERS}*")), "ListBackups", {})


def test_a_table_does_not_allow_restoring_its_namesake_in_another_region():
    own = account(allow("dynamodb:*", ORDERS), allow("dynamodb:*", ORDERS.replace("Orders", "Copy")))
    assert not may(own, "RestoreTableToPointInTime", {"SourceTableArn": AWAY, **TARGET})
