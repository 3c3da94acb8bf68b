"""Defines and classifies the errors of stores, the databases that hold the replicas' items (`storagenode/storage/`)."""

from trizone.cluster.runtime.disk import FULL_ERRORS
from trizone.dynamo.codec import CorruptItem


class StoreError(Exception):
    """Any failure of a store."""


class StoreFull(StoreError):  # noqa: N818
    """No space for a write. It was rolled back, and the store remains usable."""


class SpaceLent(StoreFull):
    """The write was not tried, because the only free space is that of the ballast, which another write has borrowed."""


class MapFull(StoreFull):
    """The disk has space, but the store's memory map can grow only after a sync or a checkpoint has ended."""


class StoreBroken(StoreError):  # noqa: N818
    """The store is damaged or its file system failed. `storage/custody.py` decides what becomes of it."""


class PagesAltered(StoreBroken):
    """A closed store's file differs from its page table."""


class StoreLocked(StoreError):  # noqa: N818
    """The table's keys are not in memory. Nothing is damaged, and nothing was changed."""


class ReadInterrupted(StoreError):  # noqa: N818
    """The store ended a copy or a scan that stayed open across writes. Nothing is damaged: start it again."""


DAMAGE = (CorruptItem, StoreBroken)
"""The errors of a read that call for a repair."""


def is_out_of_space(error: BaseException) -> bool:
    """Return whether a store or a file failed for lack of space, so that the same call may succeed later."""
    return isinstance(error, StoreFull) or (isinstance(error, OSError) and error.errno in FULL_ERRORS)


def is_system_call_error(error: BaseException) -> bool:
    """Return whether a system call failed, which proves no damage. LMDB's own codes are negative."""
    return isinstance(error, OSError) or getattr(error.__cause__, "code", 0) > 0
