"""The *receipts* of cluster backups: empty objects in a history's folder, by which the loss of a backup's file shows.

A receipt is written after its backup's file, and deleted before it. So a crash never leaves one without that file.
Every function raises ObjectStoreError.
"""

from trizone.cluster.archive.catalog_copy import cluster_backup_key
from trizone.cluster.archive.folder import names_in
from trizone.cluster.archive.names import CLUSTER_BACKUP, root_prefix
from trizone.cluster.objects.store import ObjectStore


def receipt_key(root: str, name: str) -> str:
    """Return the object key of the receipt of a history's cluster backup."""
    return f"{root_prefix(root)}receipts/{name}"


async def delete_with_receipt(store: ObjectStore, root: str, name: str, key: str = "") -> None:
    """Delete a cluster backup's file and its receipt. `key` is that of a file which may have the form of 0.2.0."""
    if root:
        await store.delete(receipt_key(root, name))
    await store.delete(key or cluster_backup_key(root, name))
    if root:  # a new leader of auto-admin may have added the receipt again meanwhile
        await store.delete(receipt_key(root, name))


async def add_missing_receipts(store: ObjectStore, root: str) -> None:
    """Write the receipts of the backups that an earlier release or a killed command has made, or a fork inherited."""
    files = cluster_backup_key(root, "")
    missing = set(await names_in(store, files, CLUSTER_BACKUP))
    if missing:
        missing -= set(await names_in(store, receipt_key(root, ""), CLUSTER_BACKUP))
    if not missing:
        return
    for name in sorted(missing):
        await store.put(receipt_key(root, name), b"")
    for name in sorted(missing - set(await names_in(store, files, CLUSTER_BACKUP))):  # deleted meanwhile
        await store.delete(receipt_key(root, name))


async def lost_backups(store: ObjectStore, root: str) -> list[str]:
    """Return the names of the history's cluster backups that have a receipt, but no file."""
    receipts = receipt_key(root, "")
    lost = set(await names_in(store, receipts, CLUSTER_BACKUP))
    if lost:
        lost -= set(await names_in(store, cluster_backup_key(root, ""), CLUSTER_BACKUP))
    if lost:  # the others were deleted between the two listings
        lost &= set(await names_in(store, receipts, CLUSTER_BACKUP))
    return sorted(lost)
