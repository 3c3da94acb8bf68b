"""Writes the bad rows of bulk puts and imports in the form of DynamoDB's CloudWatch log, within fixed limits.

A bulk put's log goes to the bucket that its request names. An import's goes to the *archive*, the object store for
backups. Several clusters may share that, so each log has an *owner*, which identifies the cluster.
"""

import logging
import re
from typing import Final

import msgspec

from trizone.cluster.catalog.jobs import ENDED_JOBS_KEPT_S, ENDED_JOBS_MAX
from trizone.cluster.objects.storage import IMPORTS
from trizone.cluster.objects.store import ObjectStore, ObjectStoreError
from trizone.cluster.runtime.clock import Clock, may_delete_by_age
from trizone.router.transfers.file_load import BadRow
from trizone.router.transfers.transfer import Transfer, TransferCounts

LOGGED_ROWS_MAX: Final = 100
WITHHELD: Final = "The row is not a valid item. The reason may quote it, so it is not logged for an encrypted table"
_IMPORT_KEY: Final = re.compile(rf"{IMPORTS}/((\d{{14}})-[0-9a-f]{{8}})/(?:errors/\d+\.json|owner-(.+))")
"""An import's id begins with its start in milliseconds. The empty object `owner-NAME` tells whose log it is."""

_log = logging.getLogger(__name__)


class ErrorLog:
    """Writes the first bad rows of a bulk put to `store`, and fewer to the router's log.

    Of an `encrypted` table, only the user's own bucket gets the reasons.
    """

    ROWS_MAX = 100_000
    _ARN = "bulkOperationArn"

    def __init__(
        self, input_bucket: str, transfer: Transfer, store: ObjectStore | None, folder: str, *, encrypted: bool = False
    ) -> None:
        self._encrypted = encrypted
        self._input_bucket = input_bucket
        self._arn = {self._ARN: transfer.arn}
        self._store = store
        self._folder = f"{folder}/{transfer.id}/errors"

    async def add(self, before: TransferCounts, rows: list[BadRow]) -> None:
        """Log a batch's bad rows, up to the limits. `before` has the counts before that batch.

        Raises ObjectStoreError.
        """
        for row in rows[: max(0, LOGGED_ROWS_MAX - before.errors)]:
            _log.warning("%r, line %d, is not imported: %r", row.key, row.line, self._reason(row), extra=self._arn)
        if self._store is not None and (rows := rows[: max(0, self.ROWS_MAX - before.errors)]):
            lines = msgspec.json.Encoder().encode_lines(map(self._entry, rows))
            await self._write(self._store, f"{self._folder}/{before.items:012d}.json", lines)

    def _reason(self, row: BadRow) -> str:
        return WITHHELD if self._encrypted else row.message

    async def _write(self, store: ObjectStore, key: str, lines: bytes) -> None:
        await store.put(key, lines)

    def _entry(self, row: BadRow) -> dict[str, object]:
        pointer = {"bucket": self._input_bucket, "key": row.key, "itemIndex": row.item_index, "line": row.line}
        return {"itemS3Pointer": pointer, **self._arn, "errorMessages": [row.message]}


class ImportLog(ErrorLog):
    """The log of an import, in the archive. Nobody asked for it, so an archive without room does not stop the job."""

    ROWS_MAX = 10_000
    _ARN = "importArn"

    def __init__(
        self,
        input_bucket: str,
        transfer: Transfer,
        archive: ObjectStore | None,
        owner: str,
        clock: Clock,
        *,
        encrypted: bool = False,
    ) -> None:
        super().__init__(input_bucket, transfer, archive, IMPORTS, encrypted=encrypted)
        self._id = transfer.id
        self._owner = owner
        self._clock = clock
        self._pruned = False

    def _entry(self, row: BadRow) -> dict[str, object]:
        return super()._entry(row._replace(message=self._reason(row)))

    async def _write(self, store: ObjectStore, key: str, lines: bytes) -> None:
        try:
            # Before the first write, delete old logs if the clock can be trusted, and mark this log's owner.
            if not self._pruned:
                if may_delete_by_age(self._clock):
                    await prune_import_logs(store, self._owner, self._clock.wall())
                if self._owner:
                    await store.put(f"{IMPORTS}/{self._id}/owner-{self._owner}", b"")
                self._pruned = True
            await store.put(key, lines)
        except ObjectStoreError as error:
            _log.warning("the import goes on without its error log: %s", error, extra=self._arn)
            self._store = None


async def prune_import_logs(archive: ObjectStore, owner: str, now: float) -> None:
    """Delete all logs older than `ENDED_JOBS_KEPT_S`, and those of `owner` beyond its newest `ENDED_JOBS_MAX`."""
    files = [match async for each in archive.list(f"{IMPORTS}/") if (match := _IMPORT_KEY.fullmatch(each.key))]
    # A match's groups are the import's id (1), its start (2), and in an owner's marker that owner (3).
    surplus = set(sorted(file[1] for file in files if file[3] == owner)[:-ENDED_JOBS_MAX])
    for file in sorted(files, key=lambda file: file[0]):  # the owner's name goes last
        if file[1] in surplus or now - int(file[2]) / 1000 > ENDED_JOBS_KEPT_S:
            await archive.delete(file[0])
