"""A partition's place among splits, as part of its applied state: the split that created it and the one that sealed it.

A split has three steps here. The parent applies a SEAL log entry, and takes no more writes (`apply_seal`). On each of
its nodes, a copy of each half of its rows becomes a child (`birth_batch`). Once the children are durable, the parent
*releases* their rows (`release_batch`). *Named rows* are the store's metadata, such as the schema.

A SEAL entry is one byte of format version and one of command (`commands`), then `SealCommand` in MessagePack. From
that entry on, no row that a child inherits changes, so the children can be derived from the store at any later time.
Named rows do change, and the seal saves a copy of them.
"""

from contextlib import closing
from typing import Final

import msgspec

from trizone.cluster.key_range import KeyRange, Split
from trizone.storagenode.state.changes.stream_inheritance import inherit_stream
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreBroken, StoreRows, WriteBatch

SEAL: Final = 60

_PREFIX: Final = bytes((1, SEAL))
_BIRTH: Final = b"birth"
_SEAL: Final = b"seal"
_AT_SEAL: Final = b"at seal "


class Founder(msgspec.Struct, frozen=True):
    """A voter of the parent, and the ids of the children's replicas on its node."""

    replica: int
    node: int
    log_only: bool
    children: tuple[int, int]


class SealCommand(msgspec.Struct, frozen=True):
    """Splits the partition, whose range is `keys`. `leader` proposed this at `position`, in `epoch`."""

    split: Split
    keys: KeyRange
    founders: tuple[Founder, ...]
    leader: int
    position: int
    epoch: int
    wall_ms: int

    def founder(self, replica: int) -> Founder | None:
        """The founder that is this replica of the parent."""
        return next((founder for founder in self.founders if founder.replica == replica), None)


class Birth(msgspec.Struct, frozen=True):
    """The origin of a child that owns `keys`. Positions up to `position` are in the logs of its ancestors."""

    parent: int
    position: int
    wall_ms: int
    keys: KeyRange


class Lineage(msgspec.Struct, frozen=True):
    """The splits that created and sealed a partition; each is None if there was none.

    `released_at` is the position at which this replica deleted the rows that went to its children; 0 before.
    """

    birth: Birth | None = None
    seal: SealCommand | None = None
    released_at: int = 0


def encode_seal(command: SealCommand) -> bytes:
    """The payload of a SEAL entry. On a sealed partition it has no effect."""
    return _PREFIX + msgspec.msgpack.encode(command)


def is_seal(payload: bytes) -> bool:
    """Whether this is the payload of a SEAL entry."""
    return payload.startswith(_PREFIX)


def decode_seal(payload: bytes) -> SealCommand:
    """Decode the payload of a SEAL entry."""
    return msgspec.msgpack.decode(payload[len(_PREFIX) :], type=SealCommand)


def load_lineage(store: StoreRows) -> Lineage:
    """Read the lineage from the store. Raises StoreBroken."""
    birth, seal, released = store.meta(_BIRTH), store.meta(_SEAL), store.row(layout.RELEASED_KEY)
    try:
        return Lineage(
            None if birth is None else msgspec.msgpack.decode(layout.unchecked(birth), type=Birth),
            None if seal is None else decode_seal(layout.unchecked(seal)),
            0 if released is None else int.from_bytes(layout.unchecked(released), "little"),
        )
    except msgspec.DecodeError as error:
        raise StoreBroken("a row of the partition's lineage has another form") from error


def apply_seal(lineage: Lineage, command: SealCommand, store: StoreRows, batch: WriteBatch) -> Lineage:
    """Add a SEAL entry to `batch`."""
    assert lineage.seal is None, "a partition is sealed twice"
    named: dict[bytes, bytes | None] = {**_named_rows(store), **batch.meta}
    batch.meta.update({_AT_SEAL + name: value for name, value in named.items() if value is not None})
    batch.meta[_SEAL] = layout.checked(encode_seal(command))
    return Lineage(lineage.birth, command)


def birth_batch(child: StoreRows, birth: Birth, epoch: int, stamp: int) -> WriteBatch:
    """The write that turns a copy of one half of a sealed partition into a child's first state."""
    named = _named_rows(child)
    batch = WriteBatch(msgspec.structs.replace(child.applied(), position=birth.position, epoch=epoch, stamp=stamp))
    # Delete all named rows by setting them to None, and then restore those that the seal has saved.
    batch.meta = dict.fromkeys(named)
    batch.meta.update({name[len(_AT_SEAL) :]: value for name, value in named.items() if name.startswith(_AT_SEAL)})
    inherit_stream(batch, birth.position, birth.wall_ms)
    batch.meta[_BIRTH] = layout.checked(msgspec.msgpack.encode(birth))
    return batch


def release_batch(parent: StoreRows) -> WriteBatch:
    """Return the write that completes a sealed partition's new, smaller store: it zeroes the counts and notes when.

    That store is a copy with only the named rows and the past changes, which streams and indexes may still need.
    """
    applied = msgspec.structs.replace(parent.applied(), items=0, size=0, indexes=())
    return WriteBatch(applied, rows={layout.RELEASED_KEY: layout.checked(applied.position.to_bytes(8, "little"))})


def _named_rows(store: StoreRows) -> dict[bytes, bytes]:
    prefix = layout.meta_key(b"")
    with closing(store.rows(prefix, layout.prefix_end(layout.META))) as rows:
        return {key[len(prefix) :]: value for key, value in rows}
