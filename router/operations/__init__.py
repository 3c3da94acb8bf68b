"""The implemented operations, one per file. Names missing from `REGISTRY` get `UnknownOperationException`."""

from __future__ import annotations

from importlib import import_module

from trizone.router.gateway import Operation

_FILES = {
    "BatchExecuteStatement": "batch_execute_statement",
    "BatchGetItem": "batch_get_item",
    "BatchWriteItem": "batch_write_item",
    "CancelBulkOperation": "cancel_bulk_operation",
    "CreateBackup": "create_backup",
    "CreateGlobalTable": "create_global_table",
    "CreateTable": "create_table",
    "DeleteBackup": "delete_backup",
    "DeleteItem": "delete_item",
    "DeleteResourcePolicy": "delete_resource_policy",
    "DeleteTable": "delete_table",
    "DescribeBackup": "describe_backup",
    "DescribeBulkOperation": "describe_bulk_operation",
    "DescribeContinuousBackups": "describe_continuous_backups",
    "DescribeContributorInsights": "describe_contributor_insights",
    "DescribeEndpoints": "describe_endpoints",
    "DescribeExport": "describe_export",
    "DescribeGlobalTable": "describe_global_table",
    "DescribeGlobalTableSettings": "describe_global_table_settings",
    "DescribeImport": "describe_import",
    "DescribeLimits": "describe_limits",
    "DescribeStream": "describe_stream",
    "DescribeTable": "describe_table",
    "DescribeTableReplicaAutoScaling": "describe_table_replica_auto_scaling",
    "DescribeTimeToLive": "describe_time_to_live",
    "ExecuteStatement": "execute_statement",
    "ExecuteTransaction": "execute_transaction",
    "ExportTableToPointInTime": "export_table_to_point_in_time",
    "GetItem": "get_item",
    "GetRecords": "get_records",
    "GetResourcePolicy": "get_resource_policy",
    "GetShardIterator": "get_shard_iterator",
    "ImportTable": "import_table",
    "ListBackups": "list_backups",
    "ListBulkOperations": "list_bulk_operations",
    "ListContributorInsights": "list_contributor_insights",
    "ListExports": "list_exports",
    "ListGlobalTables": "list_global_tables",
    "ListImports": "list_imports",
    "ListStreams": "list_streams",
    "ListTables": "list_tables",
    "ListTagsOfResource": "list_tags_of_resource",
    "PutItem": "put_item",
    "PutResourcePolicy": "put_resource_policy",
    "Query": "query",
    "RestoreTableFromBackup": "restore_table_from_backup",
    "RestoreTableToPointInTime": "restore_table_to_point_in_time",
    "Scan": "scan",
    "StartBulkPutItems": "start_bulk_put_items",
    "TagResource": "tag_resource",
    "TransactGetItems": "transact_get_items",
    "TransactWriteItems": "transact_write_items",
    "UntagResource": "untag_resource",
    "UpdateContinuousBackups": "update_continuous_backups",
    "UpdateContributorInsights": "update_contributor_insights",
    "UpdateGlobalTable": "update_global_table",
    "UpdateGlobalTableSettings": "update_global_table_settings",
    "UpdateItem": "update_item",
    "UpdateTable": "update_table",
    "UpdateTableReplicaAutoScaling": "update_table_replica_auto_scaling",
    "UpdateTimeToLive": "update_time_to_live",
}
"""Each file's `plan` is the operation. This table is the only list of them."""

REGISTRY: dict[str, Operation] = {
    name: import_module(f"trizone.router.operations.{file}").plan for name, file in _FILES.items()
}
