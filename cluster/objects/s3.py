"""A bucket of an S3-compatible server as an object store."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Iterator
from datetime import timedelta
from typing import Any

from obstore import exceptions
from obstore.store import S3Store

from trizone.cluster.objects.store import (
    AccessDeniedError,
    NoSuchBucketError,
    NoSuchKeyError,
    ObjectInfo,
    ObjectStoreError,
    StoreUnavailableError,
    checked_key,
    folder_of,
)
from trizone.cluster.settings import Settings


class S3ObjectStore:
    """An `ObjectStore` of the keys under `prefix` in a bucket at `s3_endpoint`.

    With `kms_key` the server encrypts new objects with that key, or with its default key for "".
    """

    def __init__(self, settings: Settings, bucket: str, prefix: str = "", kms_key: str | None = None) -> None:
        options = _credentials(settings)
        if kms_key is not None:
            options |= {"server_side_encryption": "aws:kms"} | ({"sse_kms_key_id": kms_key} if kms_key else {})
        # obstore also reads AWS_… variables, and prefers the second of these options to the first.
        options["endpoint"] = options["aws_endpoint_url_s3"] = settings.s3_endpoint.rstrip("/")
        with _translated():
            self._store = S3Store(
                bucket,
                prefix=prefix or None,
                region=settings.s3_region,
                virtual_hosted_style_request=False,
                client_options={"allow_http": settings.s3_endpoint.startswith("http:"), "timeout": "120s"},
                retry_config={"max_retries": 2, "retry_timeout": timedelta(seconds=10)},
                **options,
            )

    async def put(self, key: str, data: bytes) -> str:
        """One PutObject: an interrupted multipart upload would leave its parts behind."""
        with _translated():
            result = await self._store.put_async(checked_key(key), data, use_multipart=False)
        return (result["e_tag"] or "").strip('"')

    async def get(self, key: str, start: int = 0, end: int | None = None) -> bytes:
        """A range of the object."""
        with _translated():
            if end is not None:
                return bytes(await self._store.get_range_async(checked_key(key), start=start, end=end))
            result = await self._store.get_async(
                checked_key(key), options={"range": {"offset": start}} if start else {}
            )
            return bytes(await result.bytes_async())

    async def list(self, prefix: str = "") -> AsyncIterator[ObjectInfo]:
        """The matching objects. obstore lists by whole segments, so the rest of the prefix is a filter."""
        with _translated():
            async for page in self._store.list(folder_of(prefix) or None, chunk_size=500):
                for each in page:
                    if each["path"].startswith(prefix):
                        yield ObjectInfo(each["path"], each["size"], (each["e_tag"] or "").strip('"'))

    async def delete(self, key: str) -> None:
        """Delete the object if it exists."""
        with contextlib.suppress(NoSuchKeyError), _translated():
            await self._store.delete_async(checked_key(key))


def _credentials(settings: Settings) -> dict[str, Any]:
    """Without a credential provider, obstore searches the environment and then asks the instance metadata service."""
    if settings.s3_ambient_credentials:
        return {}
    key = {"access_key_id": settings.s3_access_key_id, "secret_access_key": settings.s3_secret_access_key}
    return {
        "credential_provider": lambda: {**key, "token": None, "expires_at": None},
        "skip_signature": not settings.s3_access_key_id,
    }


@contextlib.contextmanager
def _translated() -> Iterator[None]:
    try:
        yield
    except (exceptions.BaseError, OSError, ValueError) as error:
        raise _error_of(error) from error


def _error_of(error: Exception) -> ObjectStoreError:
    """A failed listing has no error type of its own, so its text decides."""
    text = " ".join(str(error).partition("Debug source")[0].split())
    if "<Code>NoSuchBucket<" in text:
        return NoSuchBucketError("The specified bucket does not exist (Service: Amazon S3; Status Code: 404)")
    if isinstance(error, FileNotFoundError | exceptions.NotFoundError):
        return NoSuchKeyError(text[:500])
    if isinstance(error, exceptions.PermissionDeniedError | exceptions.UnauthenticatedError) or "403 Forbidden" in text:
        return AccessDeniedError("Access Denied (Service: Amazon S3; Status Code: 403)")
    if isinstance(error, ValueError | exceptions.InvalidPathError) or (
        "400 Bad Request" in text and "RequestTimeout" not in text
    ):
        return ObjectStoreError(text[:500])
    return StoreUnavailableError(text[:500])
