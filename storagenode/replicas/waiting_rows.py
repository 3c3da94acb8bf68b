"""Tells which reads the committed entries that a store does not have yet can affect. Pure.

An entry is *confined* if it changes nothing that a get or query sees, except the items that it names and their entries
in local indexes. Every other entry, known or not, counts as affecting all reads.
"""

from bisect import bisect_left, insort
from collections.abc import Iterable, Sequence
from typing import Final

from trizone.cluster.wire import storage_pb2
from trizone.dynamo.keys import HASH_SIZE, prefix_end
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.state.commands import codec, indexes, writes
from trizone.storagenode.state.commands.encrypted import ENCRYPTED, decrypt_payload
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys

type Read = storage_pb2.Request | list[bytes]
"""A request, or the row keys of several gets."""

_CONFINED: Final = frozenset(
    bytes((version, command))
    for version in (codec.FORMAT_VERSION, ENCRYPTED)
    for command in (codec.WRITE, codec.TAGGED_WRITE, writes.WRITES, indexes.INDEX_WRITE, indexes.READ)
)


def is_confined(entry: Entry) -> bool:
    """Return whether the entry is confined. That needs neither decoding nor encryption keys."""
    return entry.kind == NORMAL and entry.payload[:2] in _CONFINED


class WaitingRows:
    """The sorted row keys of a queue that only grows. Each entry is decoded once, and a test is a binary search."""

    __slots__ = ("_count", "_keys")

    def __init__(self) -> None:
        self._count = 0
        self._keys: list[bytes] | None = []  # None stands for all keys

    def follow(self, entries: Sequence[Entry], encryption: ReplicaKeys) -> None:
        """Add the keys of the entries that have joined the queue since the last call."""
        while self._keys is not None and self._count < len(entries):
            if (keys := _keys_of(entries[self._count], encryption)) is None:
                self._keys = None
                return
            for key in keys:
                insort(self._keys, key)
            self._count += 1

    def affect(self, request: Read) -> bool:
        """Return False if the read has the same answer before and after the entries are applied."""
        if isinstance(request, list):
            return any(map(self._has_key, request))
        match request.WhichOneof("operation"):
            case "get":
                return self._has_key(request.get.key)
            case "query" if not (request.query.scan or request.query.HasField("search")):
                return self._has_key_in(*_item_range(request.query))
        return True

    def _has_key(self, key: bytes) -> bool:
        return self._has_key_in(key, key + b"\0")

    def _has_key_in(self, start: bytes, end: bytes) -> bool:
        """Return whether a key lies from `start` up to `end`, which is exclusive, and unbounded if empty."""
        if (keys := self._keys) is None:
            return True
        at = bisect_left(keys, start)
        return at < len(keys) and (not end or keys[at] < end)


def _item_range(query: storage_pb2.Query) -> tuple[bytes, bytes]:
    """Return the row keys of the items on which a query depends."""
    if not query.index:
        return query.start, query.end
    # An entry of a local index shares only the hash of the partition key with its item.
    return query.start[:HASH_SIZE], prefix_end(query.end[:HASH_SIZE])


def _keys_of(entry: Entry, encryption: ReplicaKeys) -> Iterable[bytes] | None:
    """Return the row keys that an entry changes, or None if it may affect any read."""
    if not is_confined(entry):
        return None
    try:
        command = codec.decode(decrypt_payload(entry.payload, encryption))
    except Exception:  # applying the entry meets the same error, and handles it
        return None
    match command:
        case codec.WriteCommand():
            return (command.key,)
        case writes.WritesCommand():
            return [key for key, _, _ in command.rows]
        case indexes.IndexWriteCommand():
            return [row.key for row in command.rows]
    return () if isinstance(command, indexes.ReadCommand) else None
