"""Notices that a signal such as SIGABRT or SIGBUS ended the last run, as LMDB may cause on a damaged page."""

from __future__ import annotations

import faulthandler
import logging
import os
from contextlib import closing, suppress
from typing import Final

from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import read_file
from trizone.storagenode.storage.store import Stores

FILE_NAME: Final = "crash"

_log = logging.getLogger(__name__)


def record_crashes(folder: str) -> None:
    """From now on, such a signal appends this process's tracebacks to a file in `folder`."""
    # This may fail on a full disk. The fallback is `stop_files.py`, which discards all stores after repeated crashes.
    with suppress(OSError):
        faulthandler.enable(os.open(f"{folder}/{FILE_NAME}", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644))


def retire_crashing_stores(disk: Disk, folder: str, stores: Stores) -> None:
    """After such a crash, check the pages of all stores, and move the damaged ones to the trash. Raises OSError."""
    path = f"{folder}/{FILE_NAME}"
    if not (tracebacks := read_file(disk, path)):
        return
    _log.error("the last run crashed, so the pages of all stores are checked:\n%s", tracebacks.decode(errors="replace"))
    for partition, replica in stores.existing():
        if damage := stores.structural_damage(partition, replica):
            _log.error("the store of partition %d is damaged, and is rebuilt: %s", partition, damage)
            stores.retire(partition, replica)
    with closing(disk.open(path)) as file:
        file.truncate(0)  # not removed, because `record_crashes` keeps it open
