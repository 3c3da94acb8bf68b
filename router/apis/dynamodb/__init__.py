"""The implemented operations, one per file. Names missing from `REGISTRY` get `UnknownOperationException`."""

from __future__ import annotations

from importlib import import_module

from trizone.router.gateway import Operation

_FILES = {
    "BatchExecuteStatement": "dynamodb.batch_execute_statement",
    "BatchGetItem": "dynamodb.batch_get_item",
    "BatchWriteItem": "dynamodb.batch_write_item",
    "CancelBulkOperation": "dynamodb.cancel_bulk_operation",
    "CreateBackup": "dynamodb.create_backup",
    "CreateGlobalTable": "dynamodb.create_global_table",
    "CreateTable": "dynamodb.create_table",
    "DeleteBackup": "dynamodb.delete_backup",
    "DeleteItem": "dynamodb.delete_item",
    "DeleteResourcePolicy": "dynamodb.delete_resource_policy",
    "DeleteTable": "dynamodb.delete_table",
    "DescribeBackup": "dynamodb.describe_backup",
    "DescribeBulkOperation": "dynamodb.describe_bulk_operation",
    "DescribeContinuousBackups": "dynamodb.describe_continuous_backups",
    "DescribeContributorInsights": "dynamodb.describe_contributor_insights",
    "DescribeEndpoints": "dynamodb.describe_endpoints",
    "DescribeExport": "dynamodb.describe_export",
    "DescribeGlobalTable": "dynamodb.describe_global_table",
    "DescribeGlobalTableSettings": "dynamodb.describe_global_table_settings",
    "DescribeImport": "dynamodb.describe_import",
    "DescribeLimits": "dynamodb.describe_limits",
    "DescribeStream": "streams.describe_stream",
    "DescribeTable": "dynamodb.describe_table",
    "DescribeTableReplicaAutoScaling": "dynamodb.describe_table_replica_auto_scaling",
    "DescribeTimeToLive": "dynamodb.describe_time_to_live",
    "ExecuteStatement": "dynamodb.execute_statement",
    "ExecuteTransaction": "dynamodb.execute_transaction",
    "ExportTableToPointInTime": "dynamodb.export_table_to_point_in_time",
    "GetItem": "dynamodb.get_item",
    "GetRecords": "streams.get_records",
    "GetResourcePolicy": "dynamodb.get_resource_policy",
    "GetShardIterator": "streams.get_shard_iterator",
    "ImportTable": "dynamodb.import_table",
    "ListBackups": "dynamodb.list_backups",
    "ListBulkOperations": "dynamodb.list_bulk_operations",
    "ListContributorInsights": "dynamodb.list_contributor_insights",
    "ListExports": "dynamodb.list_exports",
    "ListGlobalTables": "dynamodb.list_global_tables",
    "ListImports": "dynamodb.list_imports",
    "ListStreams": "streams.list_streams",
    "ListTables": "dynamodb.list_tables",
    "ListTagsOfResource": "dynamodb.list_tags_of_resource",
    "PutItem": "dynamodb.put_item",
    "PutResourcePolicy": "dynamodb.put_resource_policy",
    "Query": "dynamodb.query",
    "RestoreTableFromBackup": "dynamodb.restore_table_from_backup",
    "RestoreTableToPointInTime": "dynamodb.restore_table_to_point_in_time",
    "Scan": "dynamodb.scan",
    "StartBulkPutItems": "dynamodb.start_bulk_put_items",
    "TagResource": "dynamodb.tag_resource",
    "TransactGetItems": "dynamodb.transact_get_items",
    "TransactWriteItems": "dynamodb.transact_write_items",
    "UntagResource": "dynamodb.untag_resource",
    "UpdateContinuousBackups": "dynamodb.update_continuous_backups",
    "UpdateContributorInsights": "dynamodb.update_contributor_insights",
    "UpdateGlobalTable": "dynamodb.update_global_table",
    "UpdateGlobalTableSettings": "dynamodb.update_global_table_settings",
    "UpdateItem": "dynamodb.update_item",
    "UpdateTable": "dynamodb.update_table",
    "UpdateTableReplicaAutoScaling": "dynamodb.update_table_replica_auto_scaling",
    "UpdateTimeToLive": "dynamodb.update_time_to_live",
}
"""Each file's `plan` is the operation. This table is the only list of them."""

REGISTRY: dict[str, Operation] = {
    name: import_module(f"trizone.router.apis.{file}").plan for name, file in _FILES.items()
}
