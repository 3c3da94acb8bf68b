"""Folders for the files of simulated machines, on a tmpfs if there is one. They last as long as their test."""

import atexit
import tempfile
import weakref
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from trizone.cluster.system.processes import raise_file_limit

_spaces = [ExitStack()]
atexit.register(_spaces[0].close)


def fast_folder() -> str | None:
    """Return where files cost little, if there is such a place."""
    return "/dev/shm" if Path("/dev/shm").is_dir() else None


@contextmanager
def scratch_space() -> Iterator[None]:
    """Remove the scratch folders that are made within the block at its end. Each test and each seed runs in one."""
    with ExitStack() as space:
        _spaces.append(space)
        try:
            yield
        finally:
            _spaces.remove(space)


def scratch_folder() -> Path:
    """Return a new, empty folder."""
    raise_file_limit()  # each open store takes four descriptors
    return Path(_spaces[-1].enter_context(tempfile.TemporaryDirectory(prefix="trizone-scratch-", dir=fast_folder())))


def closed_with_scratch[T](opened: T) -> T:
    """Have a store or file closed before its scratch folder goes, without keeping it alive until then."""
    found = weakref.ref(opened)
    _spaces[-1].callback(lambda: (each := found()) is None or each.close())
    return opened
