"""The rows of a vector index. This format is stored: it never changes.

A row's key is the hash of the `HASH` attribute's value, if the index has one, and 16 bytes of hash of the item's row
key. Its body is the packed vector, 16 bytes of hash for each attribute of the search schema, and the canonical JSON of
the other projected attributes. So a search parses only the rows that it returns.
"""

from typing import Final

from trizone.dynamo.keys import HASH_SIZE, partition_hash
from trizone.dynamo.table import VectorSpace
from trizone.dynamo.values import AttributeValue, Item, dump
from trizone.dynamo.vectors.floats import FLOAT_SIZE

_NO_VALUE: Final = bytes(HASH_SIZE)


def filter_hash(value: AttributeValue | None) -> bytes:
    """Return the hash by which searches compare a value. A missing or non-scalar value matches no search."""
    for kind, content in (value or {}).items():
        if kind in ("S", "N", "B"):
            return partition_hash(kind, content)
    return _NO_VALUE


def row_body(space: VectorSpace, vector: bytes, others: Item) -> bytes:
    """Return a row's body, from the packed vector and the `others` among the projected attributes."""
    return b"".join((vector, *[filter_hash(others.get(name)) for name in space.schema], dump(others)))


def searched_size(space: VectorSpace) -> int:
    """The bytes of a body before its JSON."""
    return FLOAT_SIZE * space.dimensions + HASH_SIZE * len(space.schema)
