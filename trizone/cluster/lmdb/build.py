"""A start-up check that the `lmdb` package is one that Trizone can work with.

Trizone parses LMDB's pages and its table of readers, which no release promises to keep. With another layout, every
healthy store would look damaged, and its node would discard it. So a process first tries both on a store of its own.
"""

import logging
import tempfile
from contextlib import closing
from pathlib import Path
from typing import Final

import lmdb

from trizone.cluster.lmdb.lock import allocate_lock_file
from trizone.cluster.lmdb.meta import DATA_FILE, newest_state
from trizone.cluster.lmdb.structure import structural_damage
from trizone.cluster.process import StartError
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.system.files import MEMORY_FOLDER

SCRATCH_FOLDERS: Final = (None, MEMORY_FOLDER)
"""Where the trial store may lie. None is the temporary folder, which a container may not be allowed to write."""
_TRIAL_ROWS: Final = 200
_TRIAL_MAP_BYTES: Final = 16 << 20

_log = logging.getLogger(__name__)


def require_bundled_lmdb() -> None:
    """Raises StartError unless this is LMDB 1.x with py-lmdb's patches, and with the layouts that Trizone parses.

    Without the patches stores open, but no snapshot can be copied from a transaction, so the log would never shrink.
    """
    try:
        patched = lmdb.version(subpatch=True, lib_version=1)[-1]
    except lmdb.Error:
        patched = 0
    if not patched:
        raise StartError(
            "The lmdb package lacks its bundled, patched LMDB 1.x: install its wheel, or build it without "
            "LMDB_FORCE_SYSTEM and LMDB_PURE."
        )
    if mismatch := _mismatch():
        raise StartError(
            f"Trizone cannot work with lmdb {lmdb.__version__}, because {mismatch}; your data is untouched, so upgrade "
            "Trizone or install the version of lmdb that ran before."
        )


def pinned_ids(environment: lmdb.Environment) -> set[int]:
    """Return the transactions in LMDB's table of readers, which it lists as lines of pid, thread and id."""
    ids = (line.rpartition(" ")[2] for line in environment.readers().splitlines())
    return {int(each) for each in ids if each.isdecimal()}


def _mismatch() -> str:
    """Return how the package differs from Trizone's assumptions, or "". Full disks must not prevent a start."""
    for parent in SCRATCH_FOLDERS:
        try:
            with tempfile.TemporaryDirectory(prefix="trizone-lmdb-", dir=parent) as folder:
                return _mismatch_in(folder)
        except (OSError, lmdb.Error) as error:
            problem = error
    _log.warning("the lmdb package is not checked, because no temporary store can be written: %s", problem)
    return ""


def _mismatch_in(folder: str) -> str:
    """Write a store with branches, overflow pages and a free list, and read it in Trizone's ways."""
    allocate_lock_file(LocalDisk(), folder)
    with closing(lmdb.open(folder, map_size=_TRIAL_MAP_BYTES, sync=False, lib_version=1)) as environment:
        page_bytes = environment.stat()["psize"]
        _write_rows(environment, page_bytes, step=1)
        with environment.begin() as pin:
            _write_rows(environment, page_bytes, step=50)
            if pinned_ids(environment) != {pin.id()}:
                return "its table of readers has an unknown form"
        if not _reports_open(folder):
            return "it reports an open store in an unknown way"
        expected = page_bytes, environment.info()["last_txnid"], _TRIAL_ROWS
    if damage := structural_damage(folder):
        return f"its pages have an unknown layout ({damage})"
    data = Path(folder, DATA_FILE).read_bytes()
    state = newest_state(lambda offset, size: data[offset : offset + size])
    if (state.page_bytes, state.transaction, state.rows.entries) != expected:
        return "its meta pages have an unknown layout"
    return ""


def _write_rows(environment: lmdb.Environment, page_bytes: int, step: int) -> None:
    """Write every `step`th row in one transaction. The first one needs overflow pages."""
    with environment.begin(write=True) as writing:
        for number in range(0, _TRIAL_ROWS, step):
            writing.put(b"%03d" % number, bytes(page_bytes // 64 + number % 2 if number else 2 * page_bytes))


def _reports_open(folder: str) -> bool:
    """Return whether a second opening works, or fails with the text on which a node tries again."""
    try:
        lmdb.open(folder, lib_version=1).close()
    except lmdb.Error as error:
        return "already open" in str(error)
    return True
