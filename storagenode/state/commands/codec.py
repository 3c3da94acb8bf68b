"""The commands in a partition's log. They hold outcomes, not requests, so applying needs only the log.

A *tagged id* is a second operation id, by which a client's first attempt is told from its retries
(`writes/deduplication.py`); 0 means none.

Layout, little endian and with sizes in bytes, after one byte of format version and one byte of command:

* WRITE: operation id (8), old size (4), key length (2), stored length (4), then key, stored item (dynamo.codec; a
  tombstone for a delete) and the reply, as the serialized `WriteReply` that a retried request is answered with.
* TAGGED_WRITE: as WRITE, followed by the tagged id (8) of a first attempt.
* SCHEMA: the table's description as JSON. It is the only way in which apply learns of a schema.
* WRITES: see `writes`. GROUP and TRANSACT are only read: see trizone/migration/old_entries.py.
* PREPARE, COMMIT, CANCEL: see `transactions`.
* PREPARES, COMMITS: see `transaction_groups`.
* INDEX_WRITE, READ, TOUCH: see `indexes`.
* BLOCK: see `blocks`.
* SHARDS: see `changes.stream_shards`.
* RECOVERED: see `changes.stream_jumps`.
* EXPIRY: see `expiry`.
* SEAL: see `lineage`.
* REWIND, FLOOR: see `clock_history`.
* FORGET: see `forgetting`.
* REGIONAL, TOMBSTONES, CLOCK, CUT_OFF: see `regions`.
* TERM, HORIZON: see `terms` and `received`.

An encrypted table wraps them: see `encrypted`.

A command's number never changes its meaning (docs/developing/data-format.md).
"""

import struct
from collections.abc import Callable

import msgspec

from trizone.migration import old_entries
from trizone.storagenode.state import clock_history, expiry, lineage, received, terms
from trizone.storagenode.state.changes import stream_jumps, stream_shards
from trizone.storagenode.state.commands import blocks, forgetting, indexes, transactions
from trizone.storagenode.state.commands import regions as regional
from trizone.storagenode.state.commands import transaction_groups as groups
from trizone.storagenode.state.commands import writes as writes_command

FORMAT_VERSION = 1
WRITE, SCHEMA, TAGGED_WRITE = 1, 2, 5

_PREFIX = struct.Struct("<BB")
_WRITE = struct.Struct("<BBQIHI")


class UnknownCommand(Exception):  # noqa: N818  a finding about data
    """The entry was written by a newer version than this one, or is not an entry at all."""


class WriteCommand(msgspec.Struct, frozen=True):
    """One item's new state. `old_size` is 0 when there was no item; `reply` repeats the answer for a retried
    request."""

    operation_id: int
    key: bytes
    stored: bytes
    old_size: int
    reply: bytes
    tagged_id: int = 0


class SchemaCommand(msgspec.Struct, frozen=True):
    """The table's description, as `dynamo.table.encode_table` wrote it."""

    definition: bytes


type Command = (
    WriteCommand
    | writes_command.WritesCommand
    | SchemaCommand
    | transactions.PrepareCommand
    | transactions.FinishCommand
    | groups.PreparesCommand
    | groups.CommitsCommand
    | indexes.IndexWriteCommand
    | indexes.ReadCommand
    | indexes.TouchCommand
    | blocks.BlockCommand
    | stream_shards.ShardsCommand
    | stream_jumps.RecoveredCommand
    | expiry.ExpiryCommand
    | regional.RegionalCommand
    | regional.TombstonesCommand
    | regional.ClockCommand
    | regional.CutOffCommand
    | terms.TermCommand
    | received.HorizonCommand
    | lineage.SealCommand
    | clock_history.RewindCommand
    | clock_history.FloorCommand
    | forgetting.ForgetCommand
)


def _decode_write(payload: bytes) -> WriteCommand:
    _, kind, operation_id, old_size, key_length, stored_length = _WRITE.unpack_from(payload)
    key_end = _WRITE.size + key_length
    stored_end = key_end + stored_length
    key, stored = payload[_WRITE.size : key_end], payload[key_end:stored_end]
    if kind == WRITE:
        return WriteCommand(operation_id, key, stored, old_size, payload[stored_end:])
    tagged_id = int.from_bytes(payload[-8:], "little")
    return WriteCommand(operation_id, key, stored, old_size, payload[stored_end:-8], tagged_id)


_DECODERS: dict[bytes, Callable[[bytes], Command]] = {
    bytes((FORMAT_VERSION, WRITE)): _decode_write,
    bytes((FORMAT_VERSION, TAGGED_WRITE)): _decode_write,
    bytes((FORMAT_VERSION, SCHEMA)): lambda payload: SchemaCommand(payload[2:]),
    bytes((FORMAT_VERSION, writes_command.WRITES)): writes_command.decode_writes,
    bytes((FORMAT_VERSION, old_entries.GROUP)): old_entries.decode_group,
    bytes((FORMAT_VERSION, old_entries.TRANSACT)): old_entries.decode_transact,
    bytes((FORMAT_VERSION, transactions.PREPARE)): transactions.decode_prepare,
    bytes((FORMAT_VERSION, transactions.COMMIT)): transactions.decode_finish,
    bytes((FORMAT_VERSION, transactions.CANCEL)): transactions.decode_finish,
    bytes((FORMAT_VERSION, groups.PREPARES)): groups.decode_prepares,
    bytes((FORMAT_VERSION, groups.COMMITS)): groups.decode_commits,
    bytes((FORMAT_VERSION, indexes.INDEX_WRITE)): indexes.decode_index_write,
    bytes((FORMAT_VERSION, indexes.READ)): indexes.decode_read,
    bytes((FORMAT_VERSION, indexes.TOUCH)): indexes.decode_touch,
    bytes((FORMAT_VERSION, blocks.BLOCK)): blocks.decode_block,
    bytes((FORMAT_VERSION, stream_shards.SHARDS)): stream_shards.decode_shards,
    bytes((FORMAT_VERSION, stream_jumps.RECOVERED)): stream_jumps.decode_recovered,
    bytes((FORMAT_VERSION, expiry.EXPIRY)): expiry.decode_expiry,
    bytes((FORMAT_VERSION, regional.REGIONAL)): regional.decode_regional,
    bytes((FORMAT_VERSION, regional.TOMBSTONES)): regional.decode_tombstones,
    bytes((FORMAT_VERSION, regional.CLOCK)): regional.decode_clock,
    bytes((FORMAT_VERSION, regional.CUT_OFF)): regional.decode_cut_off,
    bytes((FORMAT_VERSION, terms.TERM)): terms.decode_term,
    bytes((FORMAT_VERSION, received.HORIZON)): received.decode_horizon,
    bytes((FORMAT_VERSION, lineage.SEAL)): lineage.decode_seal,
    bytes((FORMAT_VERSION, clock_history.REWIND)): clock_history.decode_rewind,
    bytes((FORMAT_VERSION, clock_history.FLOOR)): clock_history.decode_floor,
    forgetting.FORGET_PAYLOAD: lambda _: forgetting.ForgetCommand(),
}


def encode_write(
    operation_id: int, key: bytes, stored: bytes, old_size: int, reply: bytes, tagged_id: int = 0
) -> bytes:
    """The payload of a WRITE or TAGGED_WRITE entry."""
    kind, tail = (TAGGED_WRITE, tagged_id.to_bytes(8, "little")) if tagged_id else (WRITE, b"")
    head = _WRITE.pack(FORMAT_VERSION, kind, operation_id, old_size, len(key), len(stored))
    return b"".join((head, key, stored, reply, tail))


def encode_schema(definition: bytes) -> bytes:
    """The payload of a SCHEMA entry."""
    return _PREFIX.pack(FORMAT_VERSION, SCHEMA) + definition


def decode(payload: bytes) -> Command:
    """The command in an entry's payload. Raises UnknownCommand."""
    decoder = _DECODERS.get(payload[:2])
    if decoder is not None:
        return decoder(payload)
    raise UnknownCommand(f"log entry with version and command {payload[:2].hex()}: not known to this version")
