"""A start-up check that the `lmdb` package was built with the library that Trizone needs."""

from __future__ import annotations

import lmdb

from trizone.cluster.process import StartError


def require_bundled_lmdb() -> None:
    """Raises StartError unless this is LMDB 1.x with py-lmdb's patches.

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
