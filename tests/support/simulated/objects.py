"""Object stores in memory, for tests and the simulation."""

import asyncio
from collections.abc import AsyncIterator

from trizone.cluster.objects.store import (
    NoSuchBucketError,
    NoSuchKeyError,
    ObjectInfo,
    ObjectStore,
    StoreUnavailableError,
    checked_key,
    folder_of,
)
from trizone.dynamo.checksum import crc32


class MemoryObjectStore:
    """An `ObjectStore` whose calls take `delay_s`, and fail unless it is `available`."""

    def __init__(self) -> None:
        self.objects: dict[str, bytes] = {}
        self.available = True
        self.delay_s = 0.0

    async def put(self, key: str, data: bytes) -> str:
        """Store the object. An outage can also lose the response."""
        await self._travel()
        self.objects[checked_key(key)] = data
        await self._travel()
        return f"{crc32(data):08x}"

    async def get(self, key: str, start: int = 0, end: int | None = None) -> bytes:
        """A range of the object."""
        await self._travel()
        if checked_key(key) not in self.objects:
            raise NoSuchKeyError(f"The key {key} does not exist")
        return self.objects[key][start:end]

    async def list(self, prefix: str = "") -> AsyncIterator[ObjectInfo]:
        """The matching objects, oldest first."""
        folder_of(prefix)
        await self._travel()
        for key, data in tuple(self.objects.items()):
            if key.startswith(prefix):
                yield ObjectInfo(key, len(data), f"{crc32(data):08x}")

    async def delete(self, key: str) -> None:
        """Delete the object if it exists."""
        await self._travel()
        self.objects.pop(checked_key(key), None)

    async def _travel(self) -> None:
        await asyncio.sleep(self.delay_s)
        if not self.available:
            raise StoreUnavailableError("The object store does not answer")


class MemoryObjectStorage:
    """An `ObjectStorage` with the named buckets."""

    has_buckets = True

    def __init__(self, *buckets: str) -> None:
        self.archive = MemoryObjectStore()
        self.buckets = {name: MemoryObjectStore() for name in buckets}

    def archive_of(self, region: str) -> ObjectStore | None:
        """All regions share the one archive."""
        return None if region else self.archive

    def bucket(self, name: str, kms_key: str | None = None) -> ObjectStore:  # noqa: ARG002
        """The bucket. Raises NoSuchBucketError."""
        if name not in self.buckets:
            raise NoSuchBucketError("The specified bucket does not exist")
        return self.buckets[name]
