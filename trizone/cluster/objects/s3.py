"""A bucket of an S3-compatible server as an object store.

It wraps the library obstore, and translates its errors. Only listings are Trizone's own (`s3_listing.py`). A key's
*segments* are its parts between slashes.
"""

import contextlib
import re
from collections.abc import AsyncIterator, Iterator
from datetime import timedelta
from functools import partial
from typing import Any

from obstore import exceptions
from obstore.store import S3Store

from trizone.cluster.objects.s3_errors import bucket_error, refusal_in
from trizone.cluster.objects.s3_keys import ambient_problem
from trizone.cluster.objects.s3_listing import S3Listing
from trizone.cluster.objects.store import (
    AccessDeniedError,
    NoSuchKeyError,
    ObjectInfo,
    ObjectStoreError,
    StoreUnavailableError,
    checked_key,
    folder_of,
    is_valid_key,
)
from trizone.cluster.settings import Settings

_CHECKSUM_WANTED = re.compile(r"<Message>[^<]*(content-md5|checksum)", re.IGNORECASE)


class S3ObjectStore:
    """An `ObjectStore` of the keys under `prefix` in a bucket at `s3_endpoint`.

    With `kms_key` the server encrypts new objects with that key, or with its default key for "".
    """

    def __init__(self, settings: Settings, bucket: str, prefix: str = "", kms_key: str | None = None) -> None:
        self._problem = ambient_problem() if settings.s3_ambient_credentials else ""
        options = _credentials(settings)
        if kms_key is not None:
            options |= {"server_side_encryption": "aws:kms"} | ({"sse_kms_key_id": kms_key} if kms_key else {})
        # obstore also reads AWS_… variables, and prefers the second of these options to the first.
        options["endpoint"] = options["aws_endpoint_url_s3"] = settings.s3_endpoint.rstrip("/")
        self._open = partial(
            S3Store,
            bucket,
            prefix=prefix or None,
            region=settings.s3_region,
            virtual_hosted_style_request=False,
            disable_bulk_delete=True,  # DeleteObjects reports a denial inside a 200
            client_options={"allow_http": settings.s3_endpoint.startswith("http:"), "timeout": "120s"},
            retry_config={"max_retries": 2, "retry_timeout": timedelta(seconds=10)},
            **options,
        )
        with _translated():
            self._opened = self._open()
        self._sends_checksums = False
        self._listing, self._root = S3Listing(settings, bucket), f"{prefix}/" if prefix else ""

    @property
    def _store(self) -> S3Store:
        if self._problem:
            raise AccessDeniedError(self._problem)
        return self._opened

    async def put(self, key: str, data: bytes) -> str:
        """Store the object by one PutObject: an interrupted multipart upload would leave its parts behind.

        Some servers refuse checksums, and a bucket with Object Lock demands them. So they are sent only once the server
        has asked for one.
        """
        had_checksum = self._sends_checksums
        with _translated():
            try:
                result = await self._store.put_async(checked_key(key), data, use_multipart=False)
            except exceptions.BaseError as error:
                if had_checksum or not _CHECKSUM_WANTED.search(str(error)):
                    raise
                with_checksums = self._opened if self._sends_checksums else self._open(checksum_algorithm="SHA256")
                result = await with_checksums.put_async(key, data, use_multipart=False)
                self._opened, self._sends_checksums = with_checksums, True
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
        """The matching objects, without the listed folder's marker and the empty markers of other folders.

        The server is asked for the prefix's whole segments, because a bucket's policy need not allow anything longer.
        """
        if self._problem:
            raise AccessDeniedError(self._problem)
        folder = folder_of(prefix)
        listed = self._root + (folder and f"{folder}/")
        async with contextlib.aclosing(self._listing.objects(listed)) as objects:
            async for each in objects:
                is_marker = each.key == listed or (each.key.endswith("/") and not each.size)
                if is_marker or not each.key.startswith(self._root + prefix):
                    continue
                name = each.key.removeprefix(self._root)
                if not is_valid_key(name):
                    raise ObjectStoreError(f"A key cannot be listed; rename it, or choose a longer prefix: {name!r}")
                yield each._replace(key=name)

    async def delete(self, key: str) -> None:
        """Delete the object if it exists."""
        with contextlib.suppress(NoSuchKeyError), _translated():
            await self._store.delete_async(checked_key(key))


def _credentials(settings: Settings) -> dict[str, Any]:
    """Return obstore's options for credentials.

    Without a provider, obstore searches the environment and then asks the instance metadata service. So even unsigned
    requests get one.
    """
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
    """Translate an error of obstore. Several have no type of their own, so their text decides."""
    text = " ".join(str(error).partition("Debug source")[0].split())
    if of_bucket := bucket_error(text):
        return of_bucket
    if isinstance(error, FileNotFoundError | exceptions.NotFoundError):
        return NoSuchKeyError(text[:500])
    if isinstance(error, exceptions.PermissionDeniedError | exceptions.UnauthenticatedError) or "403 Forbidden" in text:
        return AccessDeniedError(refusal_in(text))
    if isinstance(error, ValueError | exceptions.InvalidPathError) or (
        "400 Bad Request" in text and "RequestTimeout" not in text
    ):
        return ObjectStoreError(text[:500])
    return StoreUnavailableError(text[:500])
