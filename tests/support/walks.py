"""Walks over whole stores in the caller's thread."""

from trizone.storagenode.storage.integrity.verification import require_intact


def take_step(store, walk, rows=768):
    """Check so many more rows, and return whether the store has passed. Raises CorruptItem and StoreBroken."""
    store.walk_slice(walk, rows)()
    walk.end()
    if walk.whole:
        require_intact(walk, store)
    return walk.whole


def verified(store):
    """Return what a walk has found, once the store has passed. Like the check of a received file, it inflates nothing.

    Raises CorruptItem and StoreBroken.
    """
    walk = store.begin_walk()
    walk.inflates = False
    while not take_step(store, walk):
        pass
    return walk.found
