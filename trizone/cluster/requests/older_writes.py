"""Keeps several writes to one partition working between old and new processes during a rolling upgrade.

Such writes now travel as one `Writes` message. Until all processes support `Feature.MULTI_WRITES`, a new router sends
`Transact` or `Batch` instead (`older_message`), and a new node may get an old router's `WriteGroup` (`requests_of`).
"""

from trizone.cluster.wire import storage_pb2


def older_message(writes: storage_pb2.Writes) -> storage_pb2.Transact | storage_pb2.Batch:
    """A transaction or a batch as every node reads it. Its writes share the request's operation id."""
    if writes.atomic:
        return storage_pb2.Transact(actions=writes.actions, transaction=writes.transaction, payload=writes.payload)
    return storage_pb2.Batch(keys=writes.keys, items=writes.items, sizes=writes.sizes)


def requests_of(group: storage_pb2.WriteGroup) -> list[storage_pb2.Request]:
    """An older router's group as single requests. That router accepts a reply to each."""
    singles = [
        storage_pb2.Request(put=storage_pb2.Put(key=key, item=item, size=size))
        for key, item, size in zip(group.keys, group.items, group.sizes, strict=True)
    ]
    singles += [storage_pb2.Request(update=update) for update in group.updates]
    # The group's ids are in the same order: the puts first, and then the updates.
    for index, single in enumerate(singles):
        single.id, single.request_id = group.first_id + index, group.request_ids[index]
        single.operation_id = group.operation_ids[index]
        single.partition, single.table = group.partition, group.table
        single.epoch, single.schema_version = group.epoch, group.schema_version
    return singles
