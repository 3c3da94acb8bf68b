"""Splits of a state machine, without a node around it."""

from trizone.storagenode.state.lineage import Birth, SealCommand, birth_batch, encode_seal, load_lineage
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.lmdb_store import memory_store
from trizone.storagenode.storage.range_copy import RangeCopy, Target


def seal_entry(split, keys, position, wall_ms=1_000):
    return encode_seal(SealCommand(split, keys, (), 1, position, 1, wall_ms))


def child_store(sealed, parent, keys):
    """The first state of the child that owns `keys`."""
    store, seal = memory_store(), load_lineage(sealed).seal
    copy = RangeCopy(sealed, [Target(store, keys)], layout.VERSIONS.keys() - {layout.CHANGE})
    while not copy.complete:
        copy.step()
    store.write(birth_batch(store, Birth(parent, seal.position, seal.wall_ms, keys), 1, sealed.applied().stamp))
    return store
