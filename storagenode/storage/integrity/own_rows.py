"""Checks the rows in which a store describes itself, such as its format and its row sum.

The *row sum* is the checksum over the store's data. It does not cover these rows, and an open store does not read most
of them again. Yet no copy of the store can be opened if one is damaged. So every verification of a whole store begins
with this check.
"""

from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys, record_in
from trizone.storagenode.storage.integrity.checked_reads import Reading


def verify_own_rows(reading: Reading, keys: ReplicaKeys) -> None:
    """Raise StoreBroken if one of the rows is damaged. An encrypted sum is checked only if its key is at hand."""
    if reading.get(layout.FORMAT_KEY) is None:
        raise StoreBroken("the row with the store's format is missing")
    for key in layout.OWN_KEYS - {layout.ENCRYPTION_KEY}:
        if (row := reading.get(key)) is not None:
            layout.unchecked(row)  # raises if the row's CRC is wrong
    if (row := reading.get(layout.ENCRYPTION_KEY)) is not None:
        # This row has two parts, the table's keys and the encrypted row sum. Decoding either raises if it is damaged.
        record_in(row)
        if keys.cipher is not None:
            keys.decode_sum(row)
