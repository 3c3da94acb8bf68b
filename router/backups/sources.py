"""Reads a table's items or changes from the archive, the object store for backups, for an export job.

Records come in pages, in key order. Each page has the `position`, a row key, at which an interrupted job resumes; an
empty one means the start. `JobSteps.rest` pauses between pages, to leave the router time for clients.
"""

from collections.abc import AsyncIterator, Sequence

import orjson

from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.archive.history import NetChange, changes_in, items_of
from trizone.cluster.archive.records import ArchivedPeriod
from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.cluster.runtime.pace import JobSteps
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.condition import holds
from trizone.dynamo.expressions.projection import project
from trizone.dynamo.keys import next_key
from trizone.dynamo.values import dump, load
from trizone.formats.export_lines import ItemChange, RecordPage
from trizone.router.jobs.run import JobContext, JobFailedError
from trizone.router.jobs.table_scan import fraction_at


def folder_of(context: JobContext, source: ArchivedPeriod) -> TableFolder:
    """Return the source table's folder in the archive. Raises JobFailedError on a router without an archive."""
    if (store := context.storage.archive_of(source.region)) is None:
        raise JobFailedError("NotArchived", "A router has no archive: give all routers the same archive settings")
    return TableFolder(store, source.root, source.table, context.unlock)


class ArchivedRecords:
    """The records of a full export (`items`) or an incremental one (`changes`).

    `selection` may have a key range, a filter and a projection.
    """

    def __init__(self, context: JobContext, source: ArchivedPeriod, selection: storage_pb2.Query) -> None:
        self._folder = folder_of(context, source)
        self._source = source
        self._share = context.share
        self._selection = selection
        self._filter = tree.decode_condition(selection.filter) if selection.filter else None
        self._paths = tree.decode_projection(selection.projection) if selection.projection else None
        self._values = orjson.loads(selection.values or b"[]")

    async def items(self, position: bytes) -> AsyncIterator[RecordPage]:
        """The items at the end of the period."""
        steps = JobSteps(self._share)
        async for page in items_of(self._folder, self._source, self._keys(position)):
            await steps.rest()
            records = [self._projected(item.body) for item in page if self._passes(item.body)]
            yield RecordPage(records, sum(item.size for item in page), next_key(key := page[-1].key), fraction_at(key))

    async def changes(self, key_names: Sequence[str], view: str, position: bytes) -> AsyncIterator[RecordPage]:
        """The period's net changes. The filter sees an item's last image."""
        steps = JobSteps(self._share)
        async for page in changes_in(self._folder, self._source.period, self._keys(position)):
            await steps.rest()
            records = [self._change(each, key_names, view) for each in page if self._passes(each.new or each.old)]
            yield RecordPage(records, sum(each.size for each in page), next_key(key := page[-1].key), fraction_at(key))

    def _change(self, change: NetChange, key_names: Sequence[str], view: str) -> ItemChange:
        """Convert a change to an export's record. `old` is empty for a new item, and `new` for a deleted one.

        The archive's times are milliseconds that run `offset` ahead of the calendar. The record has microseconds.
        """
        item, old = load(change.new or change.old), b"" if view == "NEW_IMAGE" else change.old
        keys = dump({name: item[name] for name in sorted(key_names)})
        # The archive rounds times up, and the end of an export's period is exclusive.
        time = change.time - self._source.offset - 1
        return ItemChange(time * 1000, keys, self._projected(old), self._projected(change.new))

    def _keys(self, position: bytes) -> KeyRange:
        return KeyRange(position or self._selection.start or ALL_KEYS.low, self._selection.end or ALL_KEYS.high)

    def _passes(self, body: bytes) -> bool:
        return self._filter is None or holds(self._filter, load(body), self._values)

    def _projected(self, body: bytes) -> bytes:
        return dump(project(self._paths, load(body))) if body and self._paths is not None else body
