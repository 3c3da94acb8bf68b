"""Log commands for transactions. One entry holds a step's whole effect on the partition, which makes it atomic.

In the two-phase commit, PREPARE locks each item with a *mark*, which holds the pending write. COMMIT applies the marks,
and CANCEL drops them.

Layout, little endian and with sizes in bytes, after one byte of format version and one byte of command (`codec.py`):

* PREPARE: operation id (8), stamp (8), transaction (16), attempt (16), number of items (2); then for each item what a
  commit makes of it (1), its size before and after (4 + 4), length of its key and of its body (2 + 4), key and body;
  then the reply, as the serialized `TransactReply` that a retried request is answered with.
* COMMIT and CANCEL: stamp (8), attempt (16), number of keys (2); then for each the length (2) and the key.
"""

import struct
from collections.abc import Sequence
from enum import IntEnum

import msgspec

PREPARE, COMMIT, CANCEL = 10, 11, 12

_FORMAT_VERSION = 1
_PREPARE = struct.Struct("<BBQQ16s16sH")
_MARKED = struct.Struct("<BIIHI")
_FINISH = struct.Struct("<BBQ16sH")
_KEY = struct.Struct("<H")


class OnCommit(IntEnum):
    """The action on a marked item at commit. The numbers are stored in the log and the store."""

    NOTHING = 0
    PUT = 1
    DELETE = 2


_ON_COMMIT = tuple(OnCommit)


class Mark(msgspec.Struct, frozen=True, array_like=True):
    """The lock that one transaction attempt holds on an item.

    `transaction` is the key of the row in the ledger, `stamp` the partition's clock at the prepare. `body` is
    canonical JSON, set only for PUT. PREPARES entries store the fields in this order.
    """

    transaction: bytes
    attempt: bytes
    stamp: int
    on_commit: OnCommit
    old_size: int
    size: int
    body: bytes


class PrepareCommand(msgspec.Struct, frozen=True):
    """The marks of one attempt, by row key."""

    operation_id: int
    stamp: int
    marks: dict[bytes, Mark]
    reply: bytes


class FinishCommand(msgspec.Struct, frozen=True):
    """Removes an attempt's marks from these keys. With `commit`, it also applies their pending writes."""

    commit: bool
    stamp: int
    attempt: bytes
    keys: tuple[bytes, ...]


def encode_prepare(command: PrepareCommand) -> bytes:
    """The payload of a PREPARE entry."""
    marks = command.marks
    first = next(iter(marks.values()))  # all marks have the same transaction and attempt
    identity = command.operation_id, command.stamp, first.transaction, first.attempt
    parts = [_PREPARE.pack(_FORMAT_VERSION, PREPARE, *identity, len(marks))]
    for key, mark in marks.items():
        parts += (_MARKED.pack(mark.on_commit, mark.old_size, mark.size, len(key), len(mark.body)), key, mark.body)
    return b"".join((*parts, command.reply))


def decode_prepare(payload: bytes) -> PrepareCommand:
    """The command in the payload of a PREPARE entry."""
    _, _, operation_id, stamp, transaction, attempt, count = _PREPARE.unpack_from(payload)
    marks, at = {}, _PREPARE.size
    for _ in range(count):
        on_commit, old_size, size, key_length, body_length = _MARKED.unpack_from(payload, at)
        key_at = at + _MARKED.size
        body_at = key_at + key_length
        at = body_at + body_length
        key, body = payload[key_at:body_at], payload[body_at:at]
        marks[key] = Mark(transaction, attempt, stamp, _ON_COMMIT[on_commit], old_size, size, body)
    return PrepareCommand(operation_id, stamp, marks, payload[at:])


def encode_finish(commit: bool, stamp: int, attempt: bytes, keys: Sequence[bytes]) -> bytes:
    """The payload of a COMMIT or CANCEL entry."""
    parts = [_FINISH.pack(_FORMAT_VERSION, COMMIT if commit else CANCEL, stamp, attempt, len(keys))]
    for key in keys:
        parts += (_KEY.pack(len(key)), key)
    return b"".join(parts)


def decode_finish(payload: bytes) -> FinishCommand:
    """The command in the payload of a COMMIT or CANCEL entry."""
    _, command, stamp, attempt, count = _FINISH.unpack_from(payload)
    keys, at = [], _FINISH.size
    for _ in range(count):
        (length,) = _KEY.unpack_from(payload, at)
        start = at + _KEY.size
        at = start + length
        keys.append(payload[start:at])
    return FinishCommand(command == COMMIT, stamp, attempt, tuple(keys))
