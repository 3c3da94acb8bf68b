"""Capacity units of reads and writes.

Rules: the developer guide's capacity unit calculations. Sizes are DynamoDB's bytes (see `item.item_size`), 0 for a
missing item. An index charges a write by the change of its entry (`index_write_units`).
"""

READ_UNIT_SIZE = 4096
WRITE_UNIT_SIZE = 1024
VECTOR_BYTES_MIN = 1024
"""The least that a search, or a write to one vector index, is charged."""


def read_units(size: int, consistent: bool) -> float:
    """Units of reading `size` bytes: of one item, or of all that a Query or Scan page went through, rounded up once."""
    units = -(-size // READ_UNIT_SIZE) or 1
    return float(units) if consistent else units / 2


def transactional_read_units(size: int) -> float:
    """Units of reading one item in a transaction: twice the consistent ones."""
    return 2 * read_units(size, True)


def write_units(old_size: int, new_size: int) -> float:
    """Units of turning an item of `old_size` bytes into one of `new_size`: by the larger, at least one."""
    return float(-(-(old_size if old_size > new_size else new_size) // WRITE_UNIT_SIZE) or 1)


def transactional_write_units(old_size: int, new_size: int) -> float:
    """Units of a write in a transaction, or of its ConditionCheck (with both sizes the same): doubled."""
    return 2 * write_units(old_size, new_size)


def index_write_units(old_size: int, new_size: int, *, same_key: bool, changed: bool) -> float:
    """Units that one index charges for a write: by its entry's size before and after, 0 where there is none.

    An unchanged entry costs nothing, one that moves to another key a delete and an insert.
    """
    if not (old_size or new_size) or not changed:
        return 0.0
    if old_size and new_size and not same_key:
        return write_units(old_size, 0) + write_units(0, new_size)
    return write_units(old_size, new_size)


PAGE_BYTES_MAX = 1 << 20
"""DynamoDB's bytes of all rows evaluated for one answer: the row that exceeds 1 MB is the last."""
