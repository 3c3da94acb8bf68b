"""Exports a table to a folder, in the layout of a DynamoDB export."""

import asyncio
import os
import shutil
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from trizone.cluster.objects.folder import FolderStore
from trizone.cluster.objects.store import ObjectStoreError
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.data_tools.loading.schema import SCHEMA_FILE, check_identity, describe_fully, identity_of
from trizone.errors import CommandError
from trizone.formats.export_lines import ExportFormat, RecordPage
from trizone.formats.export_writer import ExportState, ExportWriter
from trizone.formats.manifests import Export, transfer_id
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.terminal.progress import NO_STATUS, ProgressCallback, ProgressEvent
from trizone.toolkit.terminal.text import printable


class ExportResult(NamedTuple):
    """A finished export. `folder` is its new subfolder in the folder that was given."""

    table: str
    items: int
    folder: Path


class _ScanPage(msgspec.Struct, rename="pascal"):
    """A Scan response whose items stay undecoded, which `DynamoClient.pages` cannot do."""

    items: list[msgspec.Raw]
    last_evaluated_key: Any = None


def export_table(
    client: RouterClient, name: str, folder: Path, export_format: ExportFormat, on_progress: ProgressCallback
) -> ExportResult:
    """Add an export to the folder, or nothing if it fails. Raises CommandError and ApiError."""
    schema = describe_fully(client, name)
    clock = SystemClock()
    random = SystemRandom()
    table = schema["Table"]
    now = clock.wall()
    export = Export(
        arn=f"{table.get('TableArn', name)}/export/{transfer_id(now, random.bytes(4))}",
        table_id=table.get("TableId", ""),
        started=now,
        time=now,
        bucket=printable(os.path.basename(os.path.realpath(folder))),
        format=export_format,
    )
    store = FolderStore(folder, create=True)

    async def pages(_position: bytes) -> AsyncIterator[RecordPage]:
        # The schema is written only now that the writer has marked the export as unfinished. Without that mark, a lone
        # schema file would be imported as an empty table.
        await store.put(export.key(SCHEMA_FILE), msgspec.json.format(msgspec.json.encode(schema)))
        async for page in _scan(client, name, table.get("ItemCount", 0), on_progress):
            yield page
        await asyncio.to_thread(check_identity, client, name, identity_of(table))

    writer = ExportWriter(export, store, clock, random, save=lambda _: asyncio.sleep(0))  # it never resumes
    export_folder = folder / export.key("")
    try:
        state = asyncio.run(writer.write(pages, ExportState()))
    except BaseException as error:
        _discard(export_folder)
        if isinstance(error, ObjectStoreError):
            raise CommandError(f"The export cannot be written: {error}.", code=1) from None
        raise
    finally:
        on_progress(NO_STATUS)
    return ExportResult(table["TableName"], state.items, export_folder)


def _discard(own: Path) -> None:
    """Delete a failed export.

    The data and the schema go before the file that marks the export as unfinished. If this is interrupted too, what
    remains thus cannot be taken for a complete table.
    """
    shutil.rmtree(own / "data", ignore_errors=True)
    with suppress(OSError):
        (own / SCHEMA_FILE).unlink()
    shutil.rmtree(own, ignore_errors=True)


async def _scan(
    client: RouterClient, name: str, expected: int, on_progress: ProgressCallback
) -> AsyncIterator[RecordPage]:
    """Yield the table's items page by page, and report the progress towards `expected` items."""
    request = {"TableName": name, "ConsistentRead": True}
    items = 0
    while True:
        page = msgspec.json.decode(await asyncio.to_thread(client.send, "Scan", request), type=_ScanPage)
        items += len(page.items)
        on_progress(ProgressEvent("status", f"{items:,} items", items / max(1, expected)))
        # Only the items matter here, since this export is neither resumed nor billed.
        yield RecordPage(list(map(bytes, page.items)), 0, b"", 0.0)
        if not page.last_evaluated_key:
            return
        request["ExclusiveStartKey"] = page.last_evaluated_key
