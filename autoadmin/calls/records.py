"""Serves the calls that answer with one catalog record."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable

from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.catalog.record_changes import with_swapped_record
from trizone.autoadmin.consensus.member import LeadershipLost, NotLeader
from trizone.autoadmin.executor import Control
from trizone.cluster.catalog.convert import record_from_wire, record_to_wire
from trizone.cluster.catalog.records import find_record
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import ApiError, internal

_log = logging.getLogger(__name__)


class RecordCalls:
    """The calls raise NotLeader and LeadershipLost, as `Control.change` does."""

    def __init__(self, control: Control, adoption: Adoption) -> None:
        self._control = control
        self._adoption = adoption

    async def change(self, message: bytes) -> bytes:
        """Admin/ChangeRecord."""
        request = admin_pb2.RecordRequest.FromString(message)
        record = record_from_wire(request.record)

        async def swap() -> None:
            await self._control.grow(lambda catalog: with_swapped_record(catalog, record) if request.write else None)

        return await self.answer(request.cluster_id, record.key, swap)

    async def answer(self, cluster_id: str, key: str, work: Callable[[], Awaitable[object]]) -> bytes:
        """Run `work`, and reply with the record at `key` and any error."""
        reply = admin_pb2.RecordReply()
        if (error := await self._attempt(cluster_id, key, work)) is not None:
            reply.error_type, reply.error_message = error.type, error.message
        topology = self._control.topology
        reply.epoch, reply.version = topology.at
        if cluster_id == topology.cluster_id and (record := find_record(topology.records, key)):
            reply.record.CopyFrom(record_to_wire(record))
        return reply.SerializeToString()

    async def _attempt(self, cluster_id: str, key: str, work: Callable[[], Awaitable[object]]) -> ApiError | None:
        own = self._control.topology.cluster_id
        if cluster_id != own:
            return internal(f"This auto-admin is of cluster {own}, not of {cluster_id}.")
        try:
            self._adoption.check()
            await work()
        except (NotLeader, LeadershipLost):
            raise
        except ApiError as error:
            return error
        except Exception:  # such as a full disk: fail the call and log the cause
            _log.exception("the catalog record %s could not be changed", key)
            return internal()
        return None
