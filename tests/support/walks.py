"""Verifies whole stores, as the node's jobs do."""

from trizone.storagenode.storage.integrity.verification import Verification


def verified(store):
    """Return what a walk has found, once the store has passed. Raises CorruptItem and StoreBroken."""
    verification = Verification(store)
    while not verification.step():
        pass
    return verification.walk.found
