"""Changes catalog records through auto-admin, by compare-and-set."""

import asyncio
from collections.abc import Callable

from trizone.cluster.catalog.conflict import Conflict
from trizone.cluster.catalog.convert import record_from_wire, record_to_wire
from trizone.cluster.catalog.records import CatalogRecord, RecordKind
from trizone.cluster.clients.admin import AdminClient, NoLeaderError, raise_for_error
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import unavailable

METHOD = "Admin/ChangeRecord"
TIMEOUT_S = 15.0


class RecordClient:
    """Reads, modifies and writes single records."""

    def __init__(self, admin: AdminClient, cluster_id: str) -> None:
        self._admin = admin
        self._cluster_id = cluster_id
        self.visible_at = (0, 0)
        """The catalog's (epoch, version) that includes all changes made through this client."""

    async def change[Value](
        self, kind: RecordKind[Value], record_id: str, modify: Callable[[Value | None], Value | None]
    ) -> Value | None:
        """Replace the record's current value by `modify(value)`, and return that. None stands for a missing record.

        `modify` runs again after a conflict, possibly on its own earlier result. Raises its errors and ApiError.
        """
        key, sent = kind.key(record_id), False
        try:
            async with asyncio.timeout(TIMEOUT_S):
                current = await self._call(CatalogRecord(key, b""), write=False)
                while True:
                    value = modify(kind.value(current) if current.body else None)
                    body = kind.encode(value)
                    if body != current.body:
                        sent = True
                        current = await self._call(CatalogRecord(key, body, current.version), write=True)
                    if body == current.body:  # otherwise another writer came first, and `current` is its record
                        return value
        except NoLeaderError, TimeoutError:
            if sent:
                raise unavailable("Auto-admin stopped answering: the change may or may not have been made") from None
            raise unavailable("No auto-admin answers: the catalog cannot be changed now") from None

    async def _call(self, record: CatalogRecord, *, write: bool) -> CatalogRecord:
        """Read the record, or write it if its version is unchanged. Return what is stored, an empty body if nothing."""
        request = admin_pb2.RecordRequest(cluster_id=self._cluster_id, record=record_to_wire(record), write=write)
        reply = await self._admin.call(METHOD, request, admin_pb2.RecordReply, TIMEOUT_S)
        if reply.error_type != Conflict.TYPE:
            raise_for_error(reply)
        self.visible_at = max(self.visible_at, (reply.epoch, reply.version))
        return record_from_wire(reply.record)
