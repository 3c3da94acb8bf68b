"""The pages of one LMDB file, as the kernel's page cache has them."""

from collections.abc import Iterable, Sequence
from contextlib import suppress

from trizone.cluster.lmdb.meta import META_PAGES, FileState, decode_meta
from trizone.cluster.system.page_cache import CachedFile
from trizone.storagenode.storage.paging.lookups import EXTENT_PAGES_MAX, EvictablePages, Extent, RowLookup
from trizone.storagenode.storage.paging.tree import TreeSearch
from trizone.storagenode.storage.store_folder import StoreFolder


class FilePages(EvictablePages):
    """Keeps a descriptor of its own while it is being checked, so that threads read without a transaction.

    Without a `file_class`, the system does not show the file's pages, and none is ever missing.
    """

    def __init__(
        self, folder: StoreFolder, page_bytes: int, transaction: int, file_class: type[CachedFile] | None
    ) -> None:
        super().__init__()
        self._file_class = file_class
        self.transaction = transaction
        """The id of the store's last transaction."""
        self._folder = folder
        self._page_bytes = page_bytes
        self._file: CachedFile | None = None
        self._state: tuple[int, FileState] | None = None  # with its transaction
        self._branches: dict[int, bytes] = {}  # of that transaction

    def suspect(self) -> None:
        """Have the next few lookups checked, if the system can tell."""
        if self._file_class:
            super().suspect()
            self._state = None  # the meta pages and branches may have been evicted since

    def missing(self, lookups: Sequence[RowLookup]) -> tuple[Iterable[int], list[RowLookup]]:
        """Return the next pages that these lookups lack, and what is to be looked up once those are read."""
        try:
            pages, left = self._search(lookups)
        except OSError:  # the store is closed, or the process is out of descriptors or address space
            pages, left = set(), []
            self.checks_due = 0
        self.count_checks(len(lookups), has_missed=bool(pages))
        return pages, left

    def _opened(self) -> CachedFile:
        if (file_class := self._file_class) is None:
            raise OSError("the system does not show the file's pages")
        return self._file or self._folder.open_data(lambda path: file_class(path, self._page_bytes))

    def _search(self, lookups: Sequence[RowLookup]) -> tuple[set[int], list[RowLookup]]:
        file = self._file = self._opened()
        if self._state is None or self._state[0] != self.transaction:
            meta = file.page(self.transaction % META_PAGES)
            if meta is None or file.absent((self.transaction + 1) % META_PAGES, 1):  # LMDB compares the two
                return set(range(META_PAGES)), list(lookups)
            self._state = self.transaction, decode_meta(meta)
            self._branches.clear()
        search = TreeSearch(file, self._state[1], self._branches)
        left = search.unfinished(lookups)
        return {*search.missing, *search.around}, left

    def read(self, extents: Sequence[Extent]) -> None:
        """Bring pages into memory. LMDB's own read meets any error again."""
        with suppress(OSError):
            file = self._opened()
            for extent in extents:
                if len(extent) > EXTENT_PAGES_MAX:  # only a walk's is so long, and has pages that are in memory
                    file.evict_unmapped(extent)
            file.load(extents)

    def rest(self) -> None:
        """Close the file until the next check."""
        self._file = None
        self._branches.clear()

    def close(self) -> None:
        """Give up the file. A read that is running keeps it open until it ends."""
        self._file_class = None
        self.rest()
