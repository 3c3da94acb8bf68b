"""What a partition knows of the histories of other regions' partitions.

An *attestation* says that a partition of another region has reached a position in one of its named terms (`terms.py`).
It is stored together with that partition's changes, and before a cursor moves past changes that it has acknowledged. So
whatever this partition relies on, it can prove to a region that has lost it. `region_roll_call.py` does the checking.

There is one named row for each origin number and remote partition, with its latest terms.
"""

from collections.abc import Iterable, Iterator
from contextlib import closing
from typing import Final

import msgspec

from trizone.cluster.wire import storage_pb2
from trizone.storagenode.state.commands.regions import Attestation, Attested
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreRows, WriteBatch

TERMS_KEPT: Final = 16
"""The latest term shows any rollback. Earlier ones show which rows of an older copy were delivered."""

_PREFIX: Final = b"attested "
_DECODER: Final = msgspec.msgpack.Decoder(list[Attestation])


def attested_by(write: storage_pb2.RegionalWrite, taken: int) -> Attested | None:
    """Return what to log of a request's attestations. Of its changes, only those up to `taken` are delivered."""
    if not write.attestations:
        return None
    found = []
    for each in write.attestations:
        delivered = min(each.delivered, taken) if write.position else each.delivered
        found.append(Attestation(each.partition, each.low, each.high, each.term, each.position, delivered))
    floor = max(each.floor for each in write.attestations)
    return Attested(write.number, found, floor, max(each.horizon for each in write.attestations))


def save_attestations(attested: Attested, store: StoreRows, batch: WriteBatch) -> None:
    """Merge an entry's attestations into the stored ones. Raises StoreBroken."""
    for new in attested.attestations:
        name = _PREFIX + b"%d %d" % (attested.number, new.partition)
        by_term = {each.term: each for each in _decoded(batch.meta.get(name) or store.meta(name))}
        old = by_term.get(new.term, new)
        by_term[new.term] = new._replace(
            position=max(old.position, new.position), delivered=max(old.delivered, new.delivered)
        )
        batch.meta[name] = layout.checked(msgspec.msgpack.encode(list(by_term.values())[-TERMS_KEPT:]))


def load_attestations(store: StoreRows, numbers: Iterable[int]) -> Iterator[storage_pb2.Attestation]:
    """Yield all that is stored under these origin numbers. Raises StoreBroken."""
    for number in numbers:
        start = layout.meta_key(_PREFIX + b"%d " % number)
        with closing(store.rows(start, start + b"\xff")) as rows:
            for _, value in rows:
                for each in _decoded(value):
                    yield storage_pb2.Attestation(**each._asdict(), number=number)


def _decoded(value: bytes | None) -> list[Attestation]:
    return [] if value is None else _DECODER.decode(layout.unchecked(value))
