"""Opens the archive and the buckets that the settings name.

The *archive* is the cluster's own store for backups, at a file:// or s3:// URL. *Buckets* are the users' stores for
exports and imports. They are at `s3_endpoint`, or without one they are folders inside a file:// archive.
"""

from functools import cached_property
from pathlib import Path
from typing import Protocol
from urllib.parse import unquote

from msgspec.structs import replace

from trizone.cluster.objects.folder import FolderStore
from trizone.cluster.objects.store import AccessDeniedError, NoSuchBucketError, ObjectStore, is_valid_key
from trizone.cluster.settings import RouterSettings, Settings

BUCKETS = "buckets"
"""The folder of a local archive that belongs to users. Nothing in it is part of the archive."""
IMPORTS = "imports"
"""The folder of the archive with the error logs of imports."""


class ObjectStorage(Protocol):
    """All object stores of a process."""

    @property
    def archive(self) -> ObjectStore | None:
        """The cluster's own store, if it has one."""
        ...

    @property
    def has_buckets(self) -> bool:
        """Whether there is a place for buckets."""
        ...

    def archive_of(self, region: str) -> ObjectStore | None:
        """Another region's archive, if the settings name one; the cluster's own for an empty name."""
        ...

    def bucket(self, name: str, kms_key: str | None = None) -> ObjectStore:
        """The bucket that a request names. This call or the store's raise NoSuchBucketError."""
        ...


class ConfiguredStorage:
    """The `ObjectStorage` of the settings `archive` and `s3_…`. It opens nothing until it is used."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._folder = archive_folder(settings.archive)
        # The bucket is empty for file:///path, and if there is no archive.
        self._bucket, _, self._prefix = settings.archive.partition("://")[2].partition("/")
        named = settings.region_archives if isinstance(settings, RouterSettings) else ()
        self._region_urls = {region: url for region, _, url in (each.partition("=") for each in named)}
        self.has_buckets = bool(settings.s3_endpoint or self._folder)

    @cached_property
    def archive(self) -> ObjectStore | None:
        """The store at `archive`."""
        if self._folder is not None:
            return FolderStore(self._folder, create=True, reserve=self._archive_reserve)
        return self._s3(self._bucket, self._prefix.strip("/")) if self._bucket else None

    def archive_of(self, region: str) -> ObjectStore | None:
        """The store that `region_archives` names."""
        return self._region_archives.get(region) if region else self.archive

    @cached_property
    def _region_archives(self) -> dict[str, ObjectStore | None]:
        return {
            region: ConfiguredStorage(replace(self._settings, archive=url)).archive
            for region, url in self._region_urls.items()
        }

    def bucket(self, name: str, kms_key: str | None = None) -> ObjectStore:
        """A bucket at `s3_endpoint` if that is set, otherwise a folder in the local archive."""
        if "/" in name or not is_valid_key(name) or not self.has_buckets:
            raise NoSuchBucketError("The specified bucket does not exist")
        others = (url.split("/")[2] for url in self._region_urls.values() if url.startswith("s3:"))
        if name.lower() in map(str.lower, (self._bucket, *others)):
            raise AccessDeniedError("Access Denied (the bucket holds the cluster's archive)")
        if self._settings.s3_endpoint or self._folder is None:
            return self._s3(name, kms_key=kms_key)
        return FolderStore(self._folder / BUCKETS / name, reserve=lambda _: self._settings.archive_reserve_bytes)

    def _archive_reserve(self, key: str) -> int:
        """Return the free bytes that a write of this key must leave on the archive's disk.

        Only items, changes and error logs must leave the reserve. Manifests, which list a table's objects, may use it,
        because deleting old objects takes a new manifest.
        """
        return self._settings.archive_reserve_bytes if "/data/" in key or key.startswith(f"{IMPORTS}/") else 0

    def _s3(self, bucket: str, prefix: str = "", kms_key: str | None = None) -> ObjectStore:
        from trizone.cluster.objects.s3 import S3ObjectStore  # most processes never need obstore

        return S3ObjectStore(self._settings, bucket, prefix, kms_key)


def archive_folder(archive: str) -> Path | None:
    """The folder of a file:// archive."""
    path = archive.removeprefix("file://")
    return None if path == archive else Path(unquote(path, errors="surrogateescape"))
