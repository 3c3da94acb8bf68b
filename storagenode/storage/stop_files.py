"""Files that record how the node last stopped, and so whether its stores can be trusted.

Each store is an LMDB *environment* that commits without syncing. It survives a crash of the process, but not the loss
of the page cache. Every start returns it to its last synced state, its *checkpoint*. The last stop decides whether it
must also be checked, and whether one without a checkpoint is rebuilt.

`boot` holds the id of the boot in which the node last ran. `clean` means that everything was synced after the last
write. `starts` counts consecutive runs that ended early, because LMDB may abort the process on a damaged page. `crash`
stays empty if the last run was ended from outside, as for its memory or a forbidden system call, which says nothing
against the stores. Each run follows this order:

1. `last_stop`, then read the log. If that is complete, `forget_clean`, and truncate a torn last batch.
2. Roll back every environment that has a checkpoint, and discard the others unless they are trusted (`custody.py`). A
   process killed here leaves the old boot id, so the next run repeats the step.
3. `record_running`: from here on, environments may hold unsynced data.
4. Serve.
5. Give every environment a last checkpoint, and call `record_clean` only if all succeeded.
"""

from enum import Enum
from typing import Final

from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import read_file, replace_file

_BOOT: Final = "boot"
_MOUNT: Final = "mount"
"""Holds the id of the mount. A volume that was detached has lost its page cache, although the machine kept running."""
_CLEAN: Final = "clean"
_STARTS: Final = "starts"
CRASH_FILE: Final = "crash"
"""Holds the tracebacks of the last run's own failure (`integrity/crash_file.py`)."""
STEADY_SECONDS: Final = 5.0
"""A run that lasts this long counts as a successful start."""
UNSTEADY_MAX: Final = 3
"""After this many failed starts in a row, the stores are checked, or no longer trusted."""


class LastStop(Enum):
    """How the node stopped the last time."""

    NEVER_RAN = "never ran"
    CLEAN = "clean"
    PROCESS_CRASHED = "process crashed"
    MACHINE_CRASHED = "machine crashed"
    KEEPS_CRASHING = "process crashed again and again"
    KEEPS_BEING_KILLED = "process was killed again and again"

    @property
    def trusted(self) -> bool:
        """Whether the environments are intact and safe to open."""
        return self in (LastStop.CLEAN, LastStop.PROCESS_CRASHED, LastStop.KEEPS_BEING_KILLED)


def last_stop(disk: Disk, directory: str) -> LastStop:
    """Return how the node last stopped. This changes no file."""
    if disk.exists(f"{directory}/{_CLEAN}"):
        return LastStop.CLEAN
    boot_id = read_file(disk, f"{directory}/{_BOOT}")
    if boot_id is None:
        return LastStop.NEVER_RAN
    if boot_id != disk.boot_id().encode():
        return LastStop.MACHINE_CRASHED
    if read_file(disk, f"{directory}/{_MOUNT}") not in (None, disk.mount_id(directory).encode()):
        return LastStop.MACHINE_CRASHED
    if not keeps_ending_early(disk, directory):
        return LastStop.PROCESS_CRASHED
    was_killed = read_file(disk, f"{directory}/{CRASH_FILE}") == b""
    return LastStop.KEEPS_BEING_KILLED if was_killed else LastStop.KEEPS_CRASHING


def keeps_ending_early(disk: Disk, directory: str) -> bool:
    """Return whether `UNSTEADY_MAX` starts in a row, including a current one, have not become steady."""
    return _unsteady(disk, directory) >= UNSTEADY_MAX


def count_start(disk: Disk, directory: str, stop: LastStop) -> None:
    """Count this start as failed until `record_steady`. Call before opening stores, with the result of `last_stop`."""
    before = _unsteady(disk, directory) if stop is LastStop.PROCESS_CRASHED else 0
    replace_file(disk, directory, _STARTS, b"%d" % (before + 1))


def record_steady(disk: Disk, directory: str) -> None:
    """Reset the count of failed starts, which needs no disk space.

    Call it once the run has lasted `STEADY_SECONDS`, or if it ends by an error of the disk, which is no store's fault.
    """
    if disk.exists(f"{directory}/{_STARTS}"):
        disk.remove(f"{directory}/{_STARTS}")


def _unsteady(disk: Disk, directory: str) -> int:
    content = read_file(disk, f"{directory}/{_STARTS}") or b""
    return int(content) if content.isdigit() else 0


def record_running(disk: Disk, directory: str) -> None:
    """Durably record this boot and mount, and remove `clean`. Call it before the first write to an environment."""
    replace_file(disk, directory, _MOUNT, disk.mount_id(directory).encode())
    replace_file(disk, directory, _BOOT, disk.boot_id().encode())
    forget_clean(disk, directory)


def forget_clean(disk: Disk, directory: str) -> None:
    """Durably remove the file `clean`. Call it before the first write to the log."""
    if disk.exists(f"{directory}/{_CLEAN}"):
        disk.remove(f"{directory}/{_CLEAN}")
        disk.sync_directory(directory)


def record_clean(disk: Disk, directory: str) -> None:
    """Record a clean stop. Call it after the last write, when every environment was synced."""
    replace_file(disk, directory, _CLEAN, b"")
