"""Evaluates writes to a table that is strongly consistent across regions, without carrying them out.

Such a table's regions order their writes in a shared log, the *journal*. A partition's leader only computes what a
write would do, and gets the new rows back later, from the journal. It refuses *direct* writes, which bypass that.
`PartitionMachine.decide` calls both functions. Their answers need no log entry and wait for none (position 0).
"""

from typing import Final

from trizone.cluster.failures import failure_of
from trizone.cluster.requests.writes import operation_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import unavailable, validation
from trizone.dynamo.table import Table
from trizone.storagenode.state.items import Items
from trizone.storagenode.state.writes.decisions import Answer
from trizone.storagenode.state.writes.evaluation import Changed

REPLY_BYTES: Final = 512 << 10
"""An evaluation ends with the write that brings the items it has read and made to this size."""


def evaluate(items: Items, request: storage_pb2.Request, applied_schema: Table | None) -> Answer:
    """Return each write's result and new row; the row stays empty if nothing would change. Raises CorruptItem.

    Writes are charged and may be throttled, except those flagged as `admitted`: an earlier evaluation has paid for
    them, or they are the service's own. A request without writes instead asks whether the partition is `occupied` by
    any item. That is answered only once the schema with the journal is applied.
    """
    reply, size = storage_pb2.TransactReply(), 0
    if not request.evaluate.actions:
        if applied_schema is None or applied_schema.journal is None:  # the next leader might take a direct write
            return Answer(failure_of(unavailable("The partition does not refuse direct writes yet")), 0)
        reply.occupied = not items.is_empty
    for action, admitted in zip(request.evaluate.actions, request.evaluate.admitted, strict=True):
        write, row = items.evaluate(operation_of(action), request.brief), reply.rows.add()
        throttled = None if admitted else items.meter.admit([write])
        result = throttled or write.result()
        if isinstance(result, storage_pb2.Failure):
            reply.results.add(failure=result)
            if not (admitted or throttled):
                items.meter.count_failure(result.type)
        else:
            reply.results.add(write=result)
            if isinstance(changed := write.outcome, Changed):
                row.key, row.size, row.deleted = write.key, changed.size, changed.body is None
                row.body = changed.body or b""
        if (size := size + len(write.old.stored or b"") + len(row.body)) >= REPLY_BYTES:
            break
    return Answer(reply, 0)


def refuse_direct(request: storage_pb2.Request, first: int) -> Answer:
    """The answer to a request's calls from index `first` on, which have bypassed the journal."""
    error = validation("A table with strong consistency across regions takes writes only through its journal")
    return Answer(failure_of(error), 0, calls=max(1, request.count - first))
