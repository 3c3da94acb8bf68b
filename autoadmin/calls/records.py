"""Serves the calls that answer with one catalog record.

A record is a versioned value in auto-admin's catalog under a key KIND/ID, such as a job or a backup. Clients change it
by compare-and-set. The reply has the current record even after an error, so that they can retry a conflict.
"""

from collections.abc import Awaitable, Callable

from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.catalog.record_changes import with_swapped_record
from trizone.autoadmin.executor import Control
from trizone.cluster.catalog.convert import record_from_wire, record_to_wire
from trizone.cluster.catalog.records import find_record
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import ApiError


class RecordCalls:
    """The handlers, which run on the leader. They raise NotLeader and LeadershipLost, as `Control.change` does."""

    def __init__(self, control: Control, adoption: Adoption) -> None:
        self._control = control
        self._adoption = adoption

    async def change(self, message: bytes) -> bytes:
        """Serve Admin/ChangeRecord: store the record if its version matches, or only read it unless `write` is set."""
        request = admin_pb2.RecordRequest.FromString(message)
        record = record_from_wire(request.record)

        async def swap() -> None:
            # `grow` commits within the catalog's size limit. For a read, it only confirms that this member still leads.
            await self._control.grow(lambda catalog: with_swapped_record(catalog, record) if request.write else None)

        return await self.answer(request.cluster_id, record.key, swap)

    async def answer(self, cluster_id: str, key: str, work: Callable[[], Awaitable[object]]) -> bytes:
        """Run `work`, and reply with the record at `key` and any error."""
        reply = admin_pb2.RecordReply()
        try:
            # This refuses callers of another cluster, and all calls while a lost catalog is being recovered.
            with self._adoption.checked_call(cluster_id, f"the catalog record {key} could not be changed"):
                await work()
        except ApiError as error:
            reply.error_type, reply.error_message = error.type, error.message
        topology = self._control.topology
        reply.epoch, reply.version = topology.at
        if cluster_id == topology.cluster_id and (record := find_record(topology.records, key)):
            reply.record.CopyFrom(record_to_wire(record))
        return reply.SerializeToString()
