"""The folder of an open store, which may be renamed while other threads open the store's file."""

import errno
import threading
from collections.abc import Callable

from trizone.cluster.lmdb.meta import DATA_FILE
from trizone.cluster.runtime.disk import Disk


class StoreFolder:
    """Keeps a rename from falling between the lookup of the path and its use. Any thread may call its methods."""

    def __init__(self, path: str) -> None:
        self.path = path
        self._lock = threading.RLock()
        self._is_closed = False

    def open_data[T](self, open_file: Callable[[str], T]) -> T:
        """Pass the present path of the LMDB file to a function that opens it, and return the result. Raises OSError."""
        with self._lock:
            if self._is_closed:
                raise FileNotFoundError(errno.ENOENT, "the store was closed")
            return open_file(f"{self.path}/{DATA_FILE}")

    def rename(self, disk: Disk, path: str) -> None:
        """Move the folder. Raises OSError."""
        with self._lock:
            disk.rename(self.path, path)
            self.path = path

    def close(self) -> None:
        """Open the file no more, since another store may get its path."""
        with self._lock:
            self._is_closed = True
