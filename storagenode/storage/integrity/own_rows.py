"""Checks the rows in which a store describes itself, such as its format and its row sum.

Neither the row sum nor a tally covers them, and an open store does not read most of them again. Yet no copy of the
store can be opened if one is damaged.
"""

from __future__ import annotations

from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys, record_in
from trizone.storagenode.storage.integrity.verified_reads import Transaction


def verify_own_rows(reading: Transaction, keys: ReplicaKeys) -> None:
    """Raise StoreBroken if one of the rows is damaged. An encrypted sum is checked only if its key is at hand."""
    if reading.get(layout.FORMAT_KEY) is None:
        raise StoreBroken("the row with the store's format is missing")
    for key in layout.OWN_KEYS - {layout.ENCRYPTION_KEY}:
        if (row := reading.get(key)) is not None:
            layout.unchecked(row)
    if (row := reading.get(layout.ENCRYPTION_KEY)) is not None:
        record_in(row)
        if keys.cipher is not None:
            keys.decode_sum(row)
