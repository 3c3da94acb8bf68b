"""Reads the log commands GROUP and TRANSACT, which early releases wrote, as WRITES commands. Pure.

They are never rewritten, since the logs of a partition's replicas must stay identical. Their layouts are little endian,
with sizes in bytes, after one byte of format version and one byte of command:

* GROUP: for each write its operation id (8), old size (4), length of its key and of its item (2 + 4), key and stored
  item.
* TRANSACT: operation id (8), stamp (8), transaction (16, zeros: none), payload (16), number of sizes (2) and of writes
  (2); the sizes (4 each); for each write its old size (4), length of its key and of its item (2 + 4), key and stored
  item; then the reply.
"""

import struct

from trizone.cluster.wire import storage_pb2
from trizone.dynamo.codec import size_of
from trizone.storagenode.state.commands.writes import WritesCommand

GROUP, TRANSACT = 3, 13

_PREFIX_BYTES = 2
_GROUPED = struct.Struct("<QIHI")
_TRANSACT = struct.Struct("<BBQQ16s16sHH")
_WRITTEN = struct.Struct("<IHI")


def decode_group(payload: bytes) -> WritesCommand:
    """The command in the payload of a GROUP entry. Only its rows carry a stamp."""
    rows, operation_ids, at = [], [], _PREFIX_BYTES
    while at < len(payload):
        operation_id, old_size, key_length, stored_length = _GROUPED.unpack_from(payload, at)
        key_at = at + _GROUPED.size
        stored_at = key_at + key_length
        at = stored_at + stored_length
        rows.append((payload[key_at:stored_at], payload[stored_at:at], old_size))
        operation_ids.append(operation_id)
    reply = storage_pb2.TransactReply(
        old_sizes=[old_size for _, _, old_size in rows], new_sizes=[size_of(stored) for _, stored, _ in rows]
    )
    return WritesCommand(0, rows, reply.SerializeToString(), operation_ids)


def decode_transact(payload: bytes) -> WritesCommand:
    """The command in the payload of a TRANSACT entry."""
    _, _, operation_id, stamp, transaction, hashed, actions, count = _TRANSACT.unpack_from(payload)
    sizes = struct.unpack_from(f"<{actions}I", payload, _TRANSACT.size)
    rows, at = [], _TRANSACT.size + 4 * actions
    for _ in range(count):
        old_size, key_length, stored_length = _WRITTEN.unpack_from(payload, at)
        key_at = at + _WRITTEN.size
        stored_at = key_at + key_length
        at = stored_at + stored_length
        rows.append((payload[key_at:stored_at], payload[stored_at:at], old_size))
    token = transaction if any(transaction) else b""
    return WritesCommand(stamp, rows, payload[at:], [], operation_id, token, hashed, sizes)
