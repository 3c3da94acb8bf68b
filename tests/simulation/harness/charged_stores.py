"""Stores that take space on the simulated disk. Rows live in memory; folders and trash are the product's own."""

from contextlib import closing

from tests.support.simulated.stores import MemoryRestoration
from trizone.storagenode.core.store_errors import StoreFull
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.memory_store import MemoryStore

EMPTY_BYTES = 8192


class ChargedStore(MemoryStore):
    """Every write lengthens its file, as in an LMDB environment without free pages."""

    def __init__(self, disk, path):
        super().__init__()
        self._disk, self._file = disk, f"{path}/data.mdb"
        self.charge(EMPTY_BYTES)

    def charge(self, size):
        with closing(self._disk.open(self._file, create=True)) as file:
            file.allocate(file.size() + size)

    def write(self, batch):
        try:
            self.charge(sum(len(key) + len(value or b"") for key, value in layout.rows(batch)))
        except OSError as error:
            raise StoreFull(str(error)) from error
        super().write(batch)


class ChargedRestoration(MemoryRestoration):
    def __init__(self, store):
        super().__init__()
        self._charge = store.charge

    def open(self):
        self._charge(len(self._data))
        return super().open()

    def open_empty(self):
        self._charge(EMPTY_BYTES)
        return super().open_empty()


class ChargedStores(LmdbStores):
    def __init__(self, disk, wall):
        super().__init__(disk, "data/partitions", "data/trash", wall)
        self._stores = {}

    def open(self, partition, replica):
        path = self._path(partition, replica)
        if not self._disk.exists(path):
            self._stores.pop(path, None)
            self._disk.make_directory(path)
        if path not in self._stores:
            self._stores[path] = ChargedStore(self._disk, path)
        return self._stores[path]

    def begin(self, partition, replica):
        """As `open`."""
        return self.open(partition, replica)

    def restore(self, partition, replica):
        return ChargedRestoration(self.open(partition, replica))

    def stage(self, _partition, _replica):
        return MemoryRestoration()
