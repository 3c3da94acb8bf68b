"""A simulated node's stores, in memory."""

from trizone.storagenode.storage.checkpoints.record import CheckpointKind
from trizone.storagenode.storage.memory_store import MemoryStore
from trizone.storagenode.storage.store import Store


class MemoryRestoration:
    """A store made from a `MemoryCopy`."""

    def __init__(self) -> None:
        self._data = bytearray()
        self._store = MemoryStore()

    def decode(self, data: bytes, _sync_bytes: int = 0):
        """Return the function that takes the next bytes of the copy."""
        return lambda: self._data.extend(data)

    def write_back(self, _size):
        """There is no disk."""

    def keep_cached(self, _offsets):
        """Likewise."""

    def open(self) -> MemoryStore:
        """Open the store without installing it."""
        self._store.load(bytes(self._data))
        return self._store

    def open_empty(self) -> MemoryStore:
        """A store that has applied nothing yet."""
        return self._store

    def swap(self, into: Store) -> None:
        """Put it in its place."""
        assert isinstance(into, MemoryStore)
        into.take_over(self._store)

    def discard(self) -> None:
        """Nothing to do."""


class MemoryStores:
    """The stores of a simulated node."""

    trash_bytes = 0

    def __init__(self) -> None:
        self._stores: dict[tuple[int, int], MemoryStore] = {}

    def open(self, partition: int, replica: int) -> MemoryStore:
        """The store of a replica, empty if there was none."""
        return self._stores.setdefault((partition, replica), MemoryStore())

    def begin(self, partition, replica):
        """As `open`."""
        return self.open(partition, replica)

    def has_begun(self, partition: int, replica: int) -> bool:  # noqa: ARG002
        """No store is lost with its process."""
        return False

    def exists(self, partition: int, replica: int) -> bool:
        """Whether the replica has a store."""
        return (partition, replica) in self._stores

    def existing(self) -> list[tuple[int, int]]:
        """(partition, replica) of every store that is there."""
        return sorted(self._stores)

    def restore(self, partition: int, replica: int) -> MemoryRestoration:  # noqa: ARG002
        """Start restoring a store from a copy."""
        return MemoryRestoration()

    stage = receive = restore

    def structural_damage(self, _partition: int, _replica: int) -> str:
        """There are no pages."""
        return ""

    def roll_back(self, _partition, _replica):
        """There are no checkpoints."""
        return False

    def checkpoint_kind(self, _partition, _replica):
        """Likewise."""
        return CheckpointKind.NONE

    def forget_checkpoint(self, _partition, _replica):
        """Likewise."""

    def clear_staged(self) -> None:
        """Nothing outlives a process."""

    def retire(self, partition: int, replica: int) -> None:
        """Put a store away that was dropped by order."""
        self._stores.pop((partition, replica), None)

    def discard(self, partition: int, replica: int) -> None:
        """Throw a store away."""
        self._stores.pop((partition, replica), None)

    def empty_trash(self, needed: int = 0, *, by_age: bool = True) -> None:
        """There is no trash."""
