"""The lists of attribute names that items refer to by id. The cluster stores them, and recent ones stay in memory.

DAX's protocol sends an item as such an id followed by its values. The id is a hash of the names (`list_id`).
"""

from collections import OrderedDict
from collections.abc import Mapping

from trizone.cache.ports import Backend
from trizone.cache.wire.values import EMPTY_LIST_ID, LIST_ID_END, list_id
from trizone.dynamo.errors import validation

MEMORY_BYTES_MAX = 16 << 20
_OBJECT_SIZE = 64


class NameLists:
    """An LRU cache of the stored lists.

    Callers `keep` a list before a client learns its id, so an id means the same after a restart.
    """

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self._known: OrderedDict[int, tuple[str, ...]] = OrderedDict()
        self._bytes = 0

    async def names(self, wanted: int) -> tuple[str, ...]:
        """Return the list with this id.

        An unknown id is refused, since a guess would store values under wrong names.
        """
        if wanted == EMPTY_LIST_ID:
            return ()
        if wanted in self._known:
            self._known.move_to_end(wanted)
            return self._known[wanted]
        names = await self._backend.load_list(wanted) if 0 < wanted < LIST_ID_END else None
        if names is None or list_id(names) != wanted:
            raise validation(f"The list of attribute names {wanted} is not of this cluster: create a new DAX client")
        self._remember(wanted, tuple(names))
        return tuple(names)

    async def keep(self, lists: Mapping[tuple[str, ...], int]) -> None:
        """Make these lists durable under their ids."""
        for names, its_id in lists.items():
            if names and self._known.get(its_id) != names:
                await self._backend.store_list(its_id, list(names))
                self._remember(its_id, names)

    def _remember(self, its_id: int, names: tuple[str, ...]) -> None:
        if its_id not in self._known:
            self._known[its_id] = names
            self._bytes += _size(names)
        while self._bytes > MEMORY_BYTES_MAX:
            self._bytes -= _size(self._known.popitem(last=False)[1])


def _size(names: tuple[str, ...]) -> int:
    """Estimate a list's bytes in memory: an object for each name, and three for the entry itself."""
    return _OBJECT_SIZE * (3 + len(names)) + sum(map(len, names))
