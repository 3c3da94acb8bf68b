"""Notices that a signal such as SIGABRT or SIGBUS ended the last run, as LMDB may cause on a damaged page."""

import faulthandler
import logging
import os
import traceback
from contextlib import closing, suppress

from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import read_file
from trizone.storagenode.storage.stop_files import CRASH_FILE, LastStop, keeps_ending_early

_log = logging.getLogger(__name__)


def record_crashes(folder: str) -> None:
    """From now on, such a signal appends this process's tracebacks to a file in `folder`."""
    # This may fail on a full disk. The fallback is `stop_files.py`, which distrusts all stores after repeated crashes.
    with suppress(OSError):
        faulthandler.enable(os.open(f"{folder}/{CRASH_FILE}", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644))


def record_failure(disk: Disk, folder: str, error: BaseException) -> None:
    """Record the error that ends a run, if the next start must tell repeated failures from repeated kills."""
    with suppress(OSError):
        if keeps_ending_early(disk, folder):
            with open(f"{folder}/{CRASH_FILE}", "a", encoding="utf-8", errors="replace") as file:
                traceback.print_exception(error, file=file)


def suspects_pages(disk: Disk, folder: str, stop: LastStop) -> bool:
    """Return whether a damaged page may have ended the last run, and log why. Raises OSError.

    Repeated kills count too: a damaged page may make LMDB hang, and a full disk may have kept a crash unrecorded.
    """
    if tracebacks := (read_file(disk, f"{folder}/{CRASH_FILE}") or b"").decode(errors="replace"):
        _log.error("the last run crashed, so the pages of all stores are checked:\n%s", tracebacks)
    elif stop is LastStop.KEEPS_BEING_KILLED:
        _log.error("the process was killed again and again, perhaps for its memory; its stores are checked, and kept")
    return bool(tracebacks) or stop is LastStop.KEEPS_BEING_KILLED


def forget_crash(disk: Disk, folder: str) -> None:
    """Empty the file, once each store is checked or marked. `record_crashes` keeps it open. Raises OSError."""
    with closing(disk.open(f"{folder}/{CRASH_FILE}")) as file:
        file.truncate(0)
