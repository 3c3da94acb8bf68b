"""Converts between lists of numbers and packed vectors, which are little-endian 32-bit floats.

A `VectorSpace` has a vector index's attribute name and number of dimensions.
"""

import struct
from collections.abc import Sequence
from typing import Final

from trizone.dynamo.errors import validation
from trizone.dynamo.table import VectorSpace
from trizone.dynamo.values import AttributeValue

FLOAT_SIZE: Final = 4
_INVALID: Final = "One or more parameter values were invalid. Invalid"


def packed(elements: Sequence[AttributeValue]) -> bytes | None:
    """Pack number values, each rounded to the nearest float. Return None if one is no number or is out of range."""
    try:
        return struct.pack(f"<{len(elements)}f", *[float(element["N"]) for element in elements])
    except KeyError, OverflowError:
        return None


def vector_in(value: AttributeValue | None, space: VectorSpace) -> bytes | None:
    """The packed vector, or None if the value is not one of this space."""
    elements = value.get("L") if value else None
    return packed(elements) if elements and len(elements) == space.dimensions else None


def check_vector(value: AttributeValue, space: VectorSpace, index: str) -> None:
    """Raises a ValidationException unless the value is a vector of the index with this name."""
    if vector_in(value, space) is not None:
        return
    name, wanted = space.attribute, "Expected: 32-bit floating point number"
    if (elements := value.get("L")) is None:
        raise validation(f"{_INVALID} type for parameter {name}, {wanted} list IndexName: {index}")
    if len(elements) != space.dimensions:
        sizes = f"Expected: {space.dimensions}, Actual: {len(elements)}"
        raise validation(f"{_INVALID} size for parameter {name}, {sizes} IndexName: {index}")
    at, element = next((at, each) for at, each in enumerate(elements) if packed([each]) is None)
    what, actual = ("value", "out of range") if "N" in element else ("type", next(iter(element)))
    raise validation(f"{_INVALID} {what} for parameter {name}[{at}], {wanted}, Actual: {actual}. IndexName: {index}")
