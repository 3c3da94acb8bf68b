"""Checks the pages of an LMDB file without LMDB, which may crash on a damaged one."""

import errno
import os


def structural_damage(folder: str) -> str:
    """The first fault in the closed environment in `folder`; empty if there is none. Reads every live page.

    Raises OSError.
    """
    from lmdb.verify import verify

    path = f"{folder}/data.mdb"
    if not os.path.exists(path) or not os.path.getsize(path):
        return ""
    try:
        return str(next(iter(verify(path, subdir=False)), ""))  # type: ignore[no-untyped-call]
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        return f"a page cannot be read: {error.strerror}"
    except Exception as error:  # damaged numbers also end the parser with errors of Python's own
        return str(error) or type(error).__name__
