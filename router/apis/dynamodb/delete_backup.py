"""DeleteBackup."""

from typing import Any

from msgspec.structs import replace

from trizone.cluster.archive.records import BACKUPS, Backup
from trizone.dynamo.errors import ApiError, validation
from trizone.formats.manifests import iso_time
from trizone.router.access.permissions import on_arn
from trizone.router.backups.descriptions import describe_backup
from trizone.router.backups.lookup import backup_not_found, find_backup, is_being_restored
from trizone.router.core.api import OperationSpec, deferred
from trizone.router.core.context import RequestContext


async def handle(body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Delete the record, which also cancels an unfinished backup. The archiver then deletes the objects."""
    arn = body["BackupArn"]

    def as_deleted(backup: Backup | None) -> Backup | None:
        return backup and replace(backup, deleted_by=backup.deleted_by or context.operation_id())

    key, backup = await find_backup(arn, context)
    # Only system backups expire. A `foreign` one is another cluster's, which a cluster restore has merely listed here.
    if backup.expires and not backup.foreign:
        raise validation(
            f"Invalid Request: User is not allowed to delete the system backup with arn {arn}. "
            f"It will automatically expire on {iso_time(backup.expires)}"
        )
    if is_being_restored(arn, context):
        raise ApiError("BackupInUseException", f"Backup is being used to restore table: {arn}")
    # Of concurrent deletions only one may succeed: the first to write its operation id into the record.
    deleted = await context.catalog.changes.change_record(BACKUPS, key, as_deleted)
    await context.catalog.changes.change_record(BACKUPS, key, lambda _: None)
    if deleted is None or deleted.deleted_by != context.operation_id():
        raise backup_not_found(arn)
    return describe_backup(arn, backup, "DELETED")


SPEC = OperationSpec(deferred(handle), on_arn)
