"""Notices that a signal such as SIGABRT or SIGBUS ended the last run, as LMDB may cause on a damaged page."""

from __future__ import annotations

import faulthandler
import logging
import os
import traceback
from contextlib import closing, suppress

from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import read_file
from trizone.storagenode.storage.stop_files import CRASH_FILE, LastStop, keeps_ending_early
from trizone.storagenode.storage.store import Stores

_log = logging.getLogger(__name__)


def record_crashes(folder: str) -> None:
    """From now on, such a signal appends this process's tracebacks to a file in `folder`."""
    # This may fail on a full disk. The fallback is `stop_files.py`, which discards all stores after repeated crashes.
    with suppress(OSError):
        faulthandler.enable(os.open(f"{folder}/{CRASH_FILE}", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644))


def record_failure(disk: Disk, folder: str, error: BaseException) -> None:
    """Record the error that ends a run, if the next start must tell repeated failures from repeated kills."""
    with suppress(OSError):
        if keeps_ending_early(disk, folder):
            with open(f"{folder}/{CRASH_FILE}", "a", encoding="utf-8", errors="replace") as file:
                traceback.print_exception(error, file=file)


def retire_crashing_stores(disk: Disk, folder: str, stores: Stores, stop: LastStop) -> None:
    """After a crash, check the pages of all stores, and move the damaged ones to the trash. Raises OSError.

    Repeated kills count too: a damaged page may make LMDB hang, and a full disk may have kept a crash unrecorded.
    """
    path = f"{folder}/{CRASH_FILE}"
    if tracebacks := (read_file(disk, path) or b"").decode(errors="replace"):
        _log.error("the last run crashed, so the pages of all stores are checked:\n%s", tracebacks)
    elif stop is LastStop.KEEPS_BEING_KILLED:
        _log.error("the process was killed again and again, perhaps for its memory; its stores are checked, and kept")
    else:
        return
    for partition, replica in stores.existing():
        if damage := stores.structural_damage(partition, replica):
            _log.error("the store of partition %d is damaged, and is rebuilt: %s", partition, damage)
            stores.retire(partition, replica)
    with closing(disk.open(path)) as file:
        file.truncate(0)  # not removed, because `record_crashes` keeps it open
