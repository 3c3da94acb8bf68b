"""What a member of auto-admin keeps durably, as keys and values.

The members replicate the catalog through a Raft log; an *epoch* is Raft's term, and a *position* its index. For each
transaction, the store (state.py) deletes the ranges of `cleared`, applies `writes`, and ends with `member_value`.

| key | value |
| --- | --- |
| `member` | who this member is, what it has promised, and where its log begins: JSON |
| `l`, position (8 bytes) | an entry of the log: epoch (8 bytes), kind (1 byte), payload |
| `catalog` | format, cluster id, epoch, version and the next ids, as JSON |
| `features` | the cluster's feature level, in decimal; absent: 0 |
| `required` | the level that every process must support, likewise |
| `t`, `p`, `n`, `u`, id (8 bytes) | a table, partition, node or user: a record of proto/common.proto |
| `d`, id (8 bytes) | the tombstone of a deleted global table: a table's record |
| `x`, KIND/ID | a record of any other kind, such as a job |

Before each value stands a CRC-32 of key and value. All but the first two are the catalog as of the log's position
`MemberRecord.applied`; what the log holds after it is applied again at each start.
"""

import struct
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field

import msgspec

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, Counters
from trizone.cluster.catalog import convert
from trizone.cluster.catalog.topology import CatalogUpdate, Topology
from trizone.cluster.features import check_level
from trizone.cluster.wire import common_pb2
from trizone.dynamo.checksum import crc32
from trizone.replication.messages import Entry
from trizone.replication.timing import DEFAULT_LEASE

FORMAT = 2
MEMBER, CATALOG, FEATURES, REQUIRED = b"member", b"catalog", b"features", b"required"
LOG, TABLE, PARTITION, NODE, USER, TOMBSTONE = b"l", b"t", b"p", b"n", b"u", b"d"
RECORD = b"x"
_KINDS = (TABLE, PARTITION, NODE, USER, TOMBSTONE)
_CHECKSUM_BYTES = 4
_ID_BYTES = 8
_ENTRY = struct.Struct("<QB")


class Damaged(Exception):  # noqa: N818
    """A record is corrupt. The message names it."""


class MemberRecord(msgspec.Struct, frozen=True):
    """A member's identity and its persistent Raft state.

    `replica` is drawn at the first start on an empty disk and never reused; `incarnation` rises at each start.

    `group` names the founding that this member belongs to; empty: none yet. `membership` is the one at `base_position`,
    an encoded `Membership`; the log says how it went on. The log's entries follow (`base_position`, `base_epoch`).
    """

    cluster_id: str
    replica: int
    incarnation: int = 0
    group: str = ""
    membership: bytes = b""
    epoch: int = 0
    vote: int = 0
    base_position: int = 0
    base_epoch: int = 0
    applied: int = 0
    format: int = FORMAT
    flushes: int = 0
    """Counts the writes, so that peers can detect a disk that has lost some (attester.py)."""
    records_sum: int | None = None
    """Only in the stored form: the sum of all other records' checksums, which reveals a missing or outdated record.

    Releases before 0.4.0 wrote none.
    """
    lease: float = DEFAULT_LEASE
    """The lease that this incarnation promises to leaders."""


class _Head(msgspec.Struct, frozen=True):
    """The record of the catalog as a whole."""

    format: int
    cluster_id: str
    epoch: int
    version: int
    next_table: int
    next_partition: int
    next_replica: int


@dataclass(frozen=True)
class StoredState:
    """The state loaded from disk.

    `member` is None on an empty disk. `catalog` is as of `member.applied`, or None if none exists.
    """

    member: MemberRecord | None = None
    entries: tuple[Entry, ...] = ()
    catalog: Catalog | None = None


@dataclass(frozen=True)
class StateWrite:
    """One transaction on the state store.

    `entries` overwrite the log from their first position on. `restarts` discards the whole old log. Entries up to
    `member.base_position` are deleted. `changes` advance the catalog to `member.applied`.
    """

    member: MemberRecord
    entries: tuple[Entry, ...] = ()
    restarts: bool = False
    changes: tuple[CatalogChange, ...] = field(default=())


def writes(write: StateWrite) -> Iterator[tuple[bytes, bytes | None]]:
    """The keys to be put (None: deleted), in order; ranges of the log and of the catalog are `cleared`."""
    for entry in write.entries:
        key = log_key(entry.position)
        yield key, with_checksum(key, _ENTRY.pack(entry.epoch, entry.kind) + entry.payload)
    for change in write.changes:
        yield from _catalog_writes(change)


def member_value(member: MemberRecord, records_sum: int | None) -> bytes:
    """The value of the key `MEMBER`, which ends each write."""
    return with_checksum(MEMBER, msgspec.json.encode(msgspec.structs.replace(member, records_sum=records_sum)))


def checksum_of(value: bytes | None) -> int:
    """A record's part of the sum; 0 for no record."""
    return int.from_bytes((value or b"")[:_CHECKSUM_BYTES], "little")


def sum_of(found: Iterable[tuple[bytes, bytes]]) -> int:
    """The sum over all records but `MEMBER`."""
    return sum(checksum_of(value) for key, value in found if key != MEMBER)


def cleared(write: StateWrite) -> Iterator[tuple[bytes, bytes]]:
    """The half-open key ranges to delete before the puts."""
    if write.restarts:
        yield LOG, _after(LOG)
    else:
        yield LOG, log_key(write.member.base_position + 1)
        if write.entries:
            yield log_key(write.entries[0].position), _after(LOG)
    if any(change.update.from_version == 0 for change in write.changes):  # a whole catalog, not a delta
        for kind in (*_KINDS, RECORD):
            yield kind, _after(kind)


def _after(kind: bytes) -> bytes:
    """A key after all of this kind."""
    return kind + b"\xff" * (_ID_BYTES + 1)


def log_key(position: int) -> bytes:
    """The key of the entry at `position`."""
    return LOG + position.to_bytes(_ID_BYTES, "big")


def _catalog_writes(change: CatalogChange) -> Iterator[tuple[bytes, bytes | None]]:
    update = change.update
    removed = (
        update.removed_tables,
        update.removed_partitions,
        update.removed_nodes,
        update.removed_users,
        update.removed_tombstones,
    )
    for kind, ids in zip(_KINDS, removed, strict=True):
        yield from ((_key(kind, id), None) for id in ids)  # noqa: A001
    yield from ((RECORD + name.encode(), None) for name in update.removed_records)
    for key, body in _bodies(update):
        yield key, with_checksum(key, body)
    for key, level in ((FEATURES, update.feature_level), (REQUIRED, update.required_level)):
        if level or update.from_version == 0:  # in a delta, a level of 0 means unchanged
            yield key, with_checksum(key, b"%d" % level)
    counters = {f"next_{kind}": count for kind, count in asdict(change.counters).items()}
    head = _Head(FORMAT, update.cluster_id, update.epoch, update.version, **counters)
    yield CATALOG, with_checksum(CATALOG, msgspec.json.encode(head))


def _key(kind: bytes, id: int) -> bytes:  # noqa: A002
    return kind + id.to_bytes(_ID_BYTES, "big")


def _bodies(update: CatalogUpdate) -> Iterator[tuple[bytes, bytes]]:
    for kind, records in ((TABLE, update.tables), (TOMBSTONE, update.tombstones)):
        for record in records:
            yield _key(kind, record.table.id), convert.table_to_wire(record.table, record.version).SerializeToString()
    for partition in update.partitions:
        yield _key(PARTITION, partition.id), convert.partition_to_wire(partition).SerializeToString()
    for node in update.nodes:
        yield _key(NODE, node.id), convert.node_to_wire(node).SerializeToString()
    for user in update.users:
        yield _key(USER, user.user.id), convert.user_to_wire(user.user, user.version).SerializeToString()
    for other in update.records:
        yield RECORD + other.key.encode(), convert.record_to_wire(other).SerializeToString()


def with_checksum(key: bytes, body: bytes) -> bytes:
    """The value that is stored for `body` under `key`."""
    return crc32(body, crc32(key)).to_bytes(_CHECKSUM_BYTES, "little") + body


def _checked(key: bytes, value: bytes) -> bytes:
    body = value[_CHECKSUM_BYTES:]
    if with_checksum(key, body) != value:
        raise Damaged(f"the record {key!r} is not what was written")
    return body


def level_in(value: bytes | None) -> int:
    """Decode the value of the key `FEATURES`. Raises Damaged."""
    return 0 if value is None else int(_checked(FEATURES, value))


def read(found: Sequence[tuple[bytes, bytes]]) -> StoredState:
    """Decode all records, given in key order. Raises Damaged and TooOldError."""
    records = {key: _checked(key, value) for key, value in found}
    check_level(int(records.get(REQUIRED, 0)))
    member = msgspec.json.decode(records[MEMBER], type=MemberRecord) if MEMBER in records else None
    if member is not None and member.format != FORMAT:
        raise Damaged(f"it is of format {member.format}, and this auto-admin reads format {FORMAT}")
    entries = tuple(_entry(key, body) for key, body in records.items() if _is(key, LOG))
    if member is not None:
        _check_log(member, entries)
        if member.records_sum not in (None, sum_of(found)):
            raise Damaged("records are missing, or are older than the others")
        member = msgspec.structs.replace(member, records_sum=None)
    elif records:
        raise Damaged("the member's own record is missing")
    return StoredState(member, entries, _catalog(records))


def _is(key: bytes, kind: bytes) -> bool:
    return key[:1] == kind and len(key) == 1 + _ID_BYTES


def _entry(key: bytes, body: bytes) -> Entry:
    epoch, kind = _ENTRY.unpack_from(body)
    return Entry(epoch, int.from_bytes(key[1:], "big"), body[_ENTRY.size :], kind)


def _check_log(member: MemberRecord, entries: tuple[Entry, ...]) -> None:
    """A log has no gap, and epochs never fall along it."""
    position, epoch = member.base_position, member.base_epoch
    for entry in entries:
        if entry.position != position + 1 or entry.epoch < epoch:
            raise Damaged(f"entry {entry.position} of the log does not follow entry {position}")
        position, epoch = entry.position, entry.epoch
    if not member.base_position <= member.applied <= position:
        raise Damaged(f"the catalog is of position {member.applied}, and the log ends at {position}")


def _catalog(records: Mapping[bytes, bytes]) -> Catalog | None:
    if CATALOG not in records:
        return None
    head = msgspec.json.decode(records[CATALOG], type=_Head)
    if head.format != FORMAT:
        raise Damaged(f"its catalog is of format {head.format}, and this auto-admin reads format {FORMAT}")
    tables, partitions, nodes, users, tombstones = (
        [body for key, body in records.items() if _is(key, kind)] for kind in _KINDS
    )
    others = [body for key, body in records.items() if key.startswith(RECORD)]
    update = CatalogUpdate(
        head.cluster_id,
        head.epoch,
        0,
        head.version,
        tables=tuple(convert.table_from_wire(common_pb2.TableRecord.FromString(body)) for body in tables),
        partitions=tuple(
            convert.partition_from_wire(common_pb2.PartitionRecord.FromString(body)) for body in partitions
        ),
        nodes=tuple(convert.node_from_wire(common_pb2.NodeRecord.FromString(body)) for body in nodes),
        users=tuple(convert.user_from_wire(common_pb2.UserRecord.FromString(body)) for body in users),
        tombstones=tuple(convert.table_from_wire(common_pb2.TableRecord.FromString(body)) for body in tombstones),
        records=tuple(convert.record_from_wire(common_pb2.KindRecord.FromString(body)) for body in others),
        feature_level=int(records.get(FEATURES, 0)),
        required_level=int(records.get(REQUIRED, 0)),
    )
    counters = Counters(head.next_table, head.next_partition, head.next_replica)
    return Catalog(Topology().with_update(update), counters)
