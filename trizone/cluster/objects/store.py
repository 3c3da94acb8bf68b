"""The object store interface. Objects are written whole, so writers keep them to a few megabytes."""

from collections.abc import AsyncIterator
from typing import NamedTuple, Protocol, runtime_checkable


class ObjectStoreError(Exception):
    """A failed call. `code` is the FailureCode that DynamoDB would report."""

    code = "S3Error"


class StoreUnavailableError(ObjectStoreError):
    """A failure that may pass, such as a timeout or a full disk. A write may have taken effect."""

    code = "S3Unavailable"


class StoreFullError(StoreUnavailableError):
    """The object would take the disk's reserve. Nothing was written."""


class NoSuchBucketError(ObjectStoreError):
    """The bucket or folder does not exist."""

    code = "S3NoSuchBucket"


class NoSuchKeyError(ObjectStoreError):
    """The object does not exist."""

    code = "S3NoSuchKey"


class AccessDeniedError(ObjectStoreError):
    """The store refuses the credentials, or the key is not allowed."""

    code = "S3AccessDenied"


class ObjectInfo(NamedTuple):
    """An entry of a listing. `etag` changes when the object is replaced."""

    key: str
    size: int
    etag: str


class ObjectStore(Protocol):
    """One bucket or folder. Every method raises ObjectStoreError."""

    async def put(self, key: str, data: bytes) -> str:
        """Create or replace an object, atomically and durably. Returns its ETag."""
        ...

    async def get(self, key: str, start: int = 0, end: int | None = None) -> bytes:
        """The object's bytes from `start` to `end`, exclusive."""
        ...

    def list(self, prefix: str = "") -> AsyncIterator[ObjectInfo]:
        """The objects whose keys begin with the string `prefix`, in no given order."""
        ...

    async def delete(self, key: str) -> None:
        """Delete an object if it exists."""
        ...


@runtime_checkable
class DiskStore(Protocol):
    """What a store on a disk adds, whose space can run out. Every method raises ObjectStoreError."""

    async def link(self, source: str, key: str) -> bool:
        """Give an object a second key that takes no space. Returns whether `key` exists now."""
        ...

    async def has_ample_room(self, key: str, size: int) -> bool:
        """Return whether `size` more bytes would leave far more than the reserved space. Optional writes ask first."""
        ...


def is_valid_key(key: str) -> bool:
    """Whether a key means the same in a folder and in a URL."""
    return not ({"", ".", ".."} & set(key.split("/")) or any(each < " " or each == "\x7f" for each in key))


def checked_key(key: str) -> str:
    """The key, if it is valid. Raises AccessDeniedError."""
    if not is_valid_key(key):
        raise AccessDeniedError(f"The key {key!r} has a control character, or a segment that is empty, '.' or '..'")
    return key


def folder_of(prefix: str) -> str:
    """The complete segments of a prefix. Raises AccessDeniedError."""
    folder, slash, _ = prefix.rpartition("/")
    return checked_key(folder) if slash else ""
