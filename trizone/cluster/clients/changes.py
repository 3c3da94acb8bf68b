"""The calls to auto-admin that change tables and records."""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from trizone.cluster.catalog.convert import record_to_wire, table_from_wire
from trizone.cluster.catalog.records import CatalogRecord, RecordKind
from trizone.cluster.catalog.splits import SPLIT_METHOD
from trizone.cluster.catalog.topology import Partition
from trizone.cluster.clients.admin import AdminClient, NoLeaderError, raise_for_error
from trizone.cluster.clients.records import RecordClient
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import unavailable
from trizone.dynamo.table import Table, encode_table

CHANGE_TIMEOUT = 15.0

_log = logging.getLogger(__name__)


class CatalogChanges:
    """Sends changes of the catalog to auto-admin's leader, the only process that may make them.

    `catch_up(epoch, version)` waits until this process's copy of the catalog shows a change, so that the caller's
    next request sees it.
    """

    def __init__(self, admin: AdminClient, cluster_id: str, catch_up: Callable[[int, int], Awaitable[None]]) -> None:
        self._admin = admin
        self._cluster_id = cluster_id
        self._catch_up = catch_up
        self._records = RecordClient(admin, cluster_id)

    async def create_table(
        self, table: Table, record: CatalogRecord | None = None, *, inherits_key: bool = False
    ) -> Table:
        """Create `table`, whose id auto-admin assigns. Return the stored definition once this process sees it.

        A `record`, such as the job that fills the table, is stored in the same change. `inherits_key` says that the
        table's KMS key comes from a backup or another region, and not from a client.
        Raises ApiError: auto-admin's, or `ServiceUnavailable` when none answers.
        """
        wire = None if record is None else record_to_wire(record)
        request = admin_pb2.TableRequest(
            name=table.name, definition=encode_table(table), record=wire, inherits_key=inherits_key
        )
        reply = await self._submit("Admin/CreateTable", request)
        return table_from_wire(reply.table).table

    async def update_table(
        self, name: str, definition: bytes, schema_version: int, table_version: int = 0, *, inherits_key: bool = False
    ) -> Table:
        """Replace the table's definition by compare-and-set on `schema_version` and, unless 0, the record's version.
        Raises as `create_table` does, and Conflict if either version has changed.
        """
        request = admin_pb2.TableRequest(
            name=name,
            definition=definition,
            schema_version=schema_version,
            table_version=table_version,
            inherits_key=inherits_key,
        )
        reply = await self._submit("Admin/UpdateTable", request)
        return table_from_wire(reply.table).table

    async def delete_table(self, name: str, table_version: int = 0) -> Table:
        """Delete the table and return its last description. Raises as `update_table` does."""
        reply = await self._submit("Admin/DeleteTable", admin_pb2.TableRequest(name=name, table_version=table_version))
        return table_from_wire(reply.table).table

    async def change_record[Value](
        self, kind: RecordKind[Value], record_id: str, modify: Callable[[Value | None], Value | None]
    ) -> Value | None:
        """Replace a record's value by `modify(value)`, and return that once this process's copy shows it.

        None stands for a missing record. `modify` runs again after a conflict.
        """
        value = await self._records.change(kind, record_id, modify)
        await self._catch_up(*self._records.visible_at)
        return value

    async def split(self, partition: Partition, job: str) -> None:
        """Order a split at the partition's median, as the job with this id. Raises ApiError."""
        request = admin_pb2.SplitRequest(
            cluster_id=self._cluster_id, job=job, table=partition.table, partition=partition.id
        )
        try:
            raise_for_error(await self._admin.call(SPLIT_METHOD, request, admin_pb2.RecordReply, CHANGE_TIMEOUT))
        except NoLeaderError:
            raise unavailable("No auto-admin answers") from None

    async def discard_stream(self, table: Table, label: str, note: str) -> None:
        """Remove the stream of a disabled Kinesis destination, whose description becomes `note`. Raises ApiError."""
        request = admin_pb2.TableRequest(name=table.name, table=table.id, streams=[label], note=note)
        await self._submit("Admin/DiscardStreams", request)

    async def drop_tombstones(self, tables: list[int]) -> None:
        """Drop the definitions of deleted global tables that were kept to notify other regions. Raises ApiError."""
        await self._submit("Admin/DropTombstones", admin_pb2.TableRequest(tombstones=tables))

    async def _submit(self, method: str, request: admin_pb2.TableRequest) -> admin_pb2.TableReply:
        """Send a change to auto-admin, and wait until the process's copy shows it."""
        request.cluster_id = self._cluster_id
        try:
            async with asyncio.timeout(CHANGE_TIMEOUT):
                reply = await self._admin.call(method, request, admin_pb2.TableReply, CHANGE_TIMEOUT)
        except NoLeaderError, TimeoutError:
            _log.warning("no auto-admin answered %s as the leader", method)
            raise unavailable("No auto-admin answers: tables cannot be changed now, reads and writes go on") from None
        raise_for_error(reply)
        await self._catch_up(reply.epoch, reply.version)
        return reply
