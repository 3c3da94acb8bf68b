"""Names the terms of a global table's partition, so that other regions can tell its history from a restored copy's.

A partition that starts from an older copy uses its log positions and Raft epochs a second time. So a leader gives its
term a random id, with a TERM entry, before it deals with another region. The first entry of the next leader ends that
term. A term's id and a position up to its end then identify one state of the partition, and all that led to it.

A split ends the parent's history with one more term, and both children inherit the list.

The TERM entry has one byte of format version, one byte of command, and the id (8, little endian).
"""

import struct
from dataclasses import dataclass
from hashlib import blake2b
from typing import Final, NamedTuple

import msgspec

from trizone.storagenode.state.lineage import SealCommand
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreRows, WriteBatch

TERM: Final = 47
TERMS_KEPT: Final = 256

_ENTRY = struct.Struct("<BBQ")
_ROW: Final = b"terms"


class NamedTerm(NamedTuple):
    """A term's random id, and its last position, which is 0 while it lasts."""

    id: int
    last: int = 0


@dataclass(frozen=True, slots=True)
class TermCommand:
    """Names the current term, unless it has a name."""

    id: int


def encode_term(id_: int) -> bytes:
    """The payload of a TERM entry."""
    return _ENTRY.pack(1, TERM, id_)


def decode_term(payload: bytes) -> TermCommand:
    """Decode the payload of a TERM entry."""
    return TermCommand(_ENTRY.unpack_from(payload)[2])


def load_terms(store: StoreRows) -> list[NamedTerm]:
    """Return the named terms, oldest first. Raises StoreBroken."""
    return _decoded(store.meta(_ROW))


def begin_term(command: TermCommand, store: StoreRows, batch: WriteBatch) -> None:
    """Add a TERM entry to the batch."""
    terms = _current(store, batch)
    if not terms or terms[-1].last:
        _save([*terms, NamedTerm(command.id)], batch)


def end_term(position: int, store: StoreRows, batch: WriteBatch) -> None:
    """End the current term at this position, if it has a name."""
    terms = _current(store, batch)
    if terms and not terms[-1].last:
        _save([*terms[:-1], NamedTerm(terms[-1].id, position)], batch)


def seal_terms(seal: SealCommand, store: StoreRows, batch: WriteBatch) -> None:
    """End the history at a split. The children would not inherit a term that a leader names afterwards."""
    terms = _current(store, batch)
    if terms:
        digest = blake2b(b"%d %d %d" % (terms[-1].id, seal.position, seal.wall_ms), digest_size=8).digest()
        begin_term(TermCommand(int.from_bytes(digest, "little")), store, batch)
        end_term(seal.position, store, batch)


def _current(store: StoreRows, batch: WriteBatch) -> list[NamedTerm]:
    return _decoded(batch.meta.get(_ROW) or store.meta(_ROW))


def _decoded(value: bytes | None) -> list[NamedTerm]:
    return [] if value is None else msgspec.msgpack.decode(layout.unchecked(value), type=list[NamedTerm])


def _save(terms: list[NamedTerm], batch: WriteBatch) -> None:
    batch.meta[_ROW] = layout.checked(msgspec.msgpack.encode(terms[-TERMS_KEPT:]))
