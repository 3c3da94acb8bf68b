"""Names the files of a table's export to S3, and builds its manifests, in the layout that DynamoDB uses.

An export has gzipped data files and two manifests: `FILES` lists the data files, and `SUMMARY` describes the export.
A key is a file's path in the bucket. Times are seconds since the epoch. `export_writer.py` uploads the files.
"""

import hashlib
from base64 import b32encode, b64encode
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final

import msgspec

from trizone.formats.export_lines import ExportFormat

SUMMARY: Final = "manifest-summary.json"
FILES: Final = "manifest-files.json"
NAME_LETTERS: Final = 13
"""A data file's name has this many letters that stand for its export, and as many random ones."""


class DataFile(msgspec.Struct, frozen=True, rename="camel"):
    """A line of manifest-files.json."""

    item_count: int
    md5_checksum: str
    etag: str
    key: str = msgspec.field(name="dataFileS3Key")


class Export(msgspec.Struct, frozen=True, kw_only=True):
    """An export of the table at `time`. With `since` it is incremental, and ends at `time`."""

    arn: str
    table_id: str
    started: float
    time: float
    bucket: str
    prefix: str | None = None
    format: ExportFormat = "DYNAMODB_JSON"
    sse_algorithm: str = "AES256"
    kms_key: str | None = None
    since: float | None = None
    view: str = "NEW_AND_OLD_IMAGES"
    names_type: bool = True
    """Whether the request had an ExportType. Only then does a full export's summary have an `exportType`."""

    def key(self, name: str) -> str:
        """Return the key of a file in the export's own folder."""
        return under(self.prefix, f"AWSDynamoDB/{self.arn.rpartition('/')[2]}/{name}")

    @property
    def data_prefix(self) -> str:
        """The prefix that the keys of this export's data files have, and those of no other export.

        All incremental exports share one folder, so each file's name begins with a hash of its export's ARN.
        """
        folder = self.key("data/") if self.since is None else under(self.prefix, "AWSDynamoDB/data/")
        return folder + _letters(hashlib.sha256(self.arn.encode()).digest())

    def data_key(self, random: bytes) -> str:
        """Return the key of a new data file, from eight random bytes."""
        return f"{self.data_prefix}{_letters(random)}.{'ion' if self.format == 'ION' else 'json'}.gz"


def under(prefix: str | None, key: str) -> str:
    """Return `key` inside the folder `prefix`. Slashes around the prefix are ignored."""
    return f"{(prefix or '').strip('/')}/{key}".removeprefix("/")


def transfer_id(now: float, random: bytes) -> str:
    """Return the last part of the ARN of an export or import, from four random bytes."""
    return f"{round(now * 1000):014d}-{random.hex()}"


def manifests(export: Export, files: Sequence[DataFile], size: int, ended: float) -> dict[str, bytes]:
    """Return the manifests and their checksums by key. The summary is last, because it signals completion."""
    listed = msgspec.json.Encoder().encode_lines(files)
    summary = msgspec.json.encode(_summary(export, sum(file.item_count for file in files), size, ended))
    return {
        export.key("manifest-files.md5"): _md5(listed),
        export.key(FILES): listed,
        export.key("manifest-summary.md5"): _md5(summary),
        export.key(SUMMARY): summary,
    }


def data_files(manifest: bytes) -> list[DataFile]:
    """Parse manifest-files.json. Raises msgspec.DecodeError."""
    return msgspec.json.Decoder(DataFile).decode_lines(manifest)


def _summary(export: Export, items: int, size: int, ended: float) -> dict[str, Any]:
    """Return the content of manifest-summary.json."""
    times = {"exportTime": iso_time(export.time)}
    kind = {"exportType": "FULL_EXPORT"} if export.names_type else {}
    if export.since is not None:
        times = {"exportFromTime": iso_time(export.since), "exportToTime": iso_time(export.time)}
        kind = {"outputView": export.view, "exportType": "INCREMENTAL_EXPORT"}
    return {
        "version": "2020-06-30" if export.since is None else "2023-08-01",
        "exportArn": export.arn,
        "startTime": iso_time(export.started),
        "endTime": iso_time(ended),
        "tableArn": export.arn.rpartition("/export/")[0],
        "tableId": export.table_id,
        **times,
        "s3Bucket": export.bucket,
        "s3Prefix": export.prefix,
        "s3SseAlgorithm": export.sse_algorithm,
        "s3SseKmsKeyId": export.kms_key,
        "manifestFilesS3Key": export.key(FILES),
        "billedSizeBytes": size,
        "itemCount": items,
        "outputFormat": export.format,
        **kind,
    }


def iso_time(seconds: float) -> str:
    """Format a time as DynamoDB does, in UTC with milliseconds."""
    time = datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=round(seconds * 1000))
    return time.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _md5(data: bytes) -> bytes:
    return b64encode(hashlib.md5(data, usedforsecurity=False).digest())


def _letters(data: bytes) -> str:
    return b32encode(data).decode()[:NAME_LETTERS].lower()
