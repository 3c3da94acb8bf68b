"""Removes what an older release has left in a storage node's folder, and this version must not trust or keep."""

from collections.abc import Iterable

from trizone.cluster.runtime.disk import Disk


def remove_half_restored(disk: Disk, store_folders: Iterable[str]) -> None:
    """Remove the unfinished stores that releases up to 0.4.0 restored beside the one in use."""
    for folder in store_folders:
        if disk.exists(restored := f"{folder}/restored.mdb"):
            disk.remove(restored)
