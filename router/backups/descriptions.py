"""Backups as the API describes them.

A *system* backup is one that the cluster made when a table was deleted. Only such a backup has an `expires` time.
"""

from typing import Any

from trizone.api.tables import description_parts as parts
from trizone.cluster.archive.records import Backup
from trizone.dynamo.definition.members import definition_of, key_schema
from trizone.dynamo.table import Index, Table


def backup_type(backup: Backup) -> str:
    """The BackupType."""
    return "SYSTEM" if backup.expires else "USER"


def backup_details(arn: str, backup: Backup, status: str = "") -> dict[str, Any]:
    """The BackupDetails. `status` overrides the backup's own."""
    return {
        "BackupArn": arn,
        "BackupName": backup.name,
        "BackupSizeBytes": backup.size,
        "BackupStatus": status or ("AVAILABLE" if backup.available else "CREATING"),
        "BackupType": backup_type(backup),
        "BackupCreationDateTime": backup.created,
        **({"BackupExpiryDateTime": round(backup.expires, 3)} if backup.expires else {}),
    }


def backup_summary(arn: str, backup: Backup) -> dict[str, Any]:
    """An entry of ListBackups."""
    return _table_names(arn, backup.table) | backup_details(arn, backup)


def describe_backup(arn: str, backup: Backup, status: str = "") -> dict[str, Any]:
    """The response of DescribeBackup and DeleteBackup."""
    table = backup.table
    source = {
        "TableSizeBytes": backup.size,
        "ItemCount": backup.items,
        "KeySchema": key_schema(table.keys),
        "TableCreationDateTime": round(table.created, 3),
        "BillingMode": table.billing,
    }
    return {
        "BackupDescription": {
            "BackupDetails": backup_details(arn, backup, status),
            "SourceTableDetails": _table_names(arn, table) | source | _capacity(table, table),
            "SourceTableFeatureDetails": {} if backup.expires else _features(table),
        }
    }


def _table_names(arn: str, table: Table) -> dict[str, Any]:
    return {"TableName": table.name, "TableId": table.table_id, "TableArn": arn.rsplit("/", 2)[0]}


def _capacity(table: Table, owner: Table | Index) -> dict[str, Any]:
    units = {"ReadCapacityUnits": owner.throughput.read, "WriteCapacityUnits": owner.throughput.write}
    maxima = parts.on_demand_throughput(owner.on_demand_read, owner.on_demand_write)
    return {"ProvisionedThroughput": units} | (maxima if table.billing == "PAY_PER_REQUEST" else {})


def _features(table: Table) -> dict[str, Any]:
    """Return the SourceTableFeatureDetails, without the features that the table did not have."""
    expiry = table.ttl_attribute
    features = {
        "LocalSecondaryIndexes": [definition_of(index) for index in table.local_indexes],
        "GlobalSecondaryIndexes": [definition_of(index) | _capacity(table, index) for index in table.global_indexes],
        "VectorIndexes": [definition_of(index) for index in table.vector_indexes],
        "StreamDescription": table.stream and {"StreamEnabled": True, "StreamViewType": table.stream.view},
        "TimeToLiveDescription": expiry and {"TimeToLiveStatus": "ENABLED", "AttributeName": expiry},
        "SSEDescription": table.sse_key and {"Status": "ENABLED", "SSEType": "KMS", "KMSMasterKeyArn": table.sse_key},
    }
    return {member: value for member, value in features.items() if value}
