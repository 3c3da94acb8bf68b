"""Reads the SearchVector of a request."""

import struct
from contextlib import suppress
from math import isfinite
from typing import Any, Final

from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.values import canonical_value

_NUMBER_CHARACTERS: Final = b"0123456789+-.eE"


def search_vector(elements: list[dict[str, Any]]) -> bytes:
    """The packed vector. Raises ApiError.

    Its numbers are only rounded and never stored, so they are not made canonical, which would take most of the time.
    """
    if (vector := _packed(elements)) is not None:
        return vector
    try:  # finds wrong JSON types, and drops null members
        vector = _packed([canonical_value(element) for element in elements])
    except ApiError as error:
        if error.type != "ValidationException":
            raise
    if vector is None:
        raise validation(
            "Search vector contains invalid values. "
            "All values in the search vector must be a 32-bit floating-point number attribute"
        )
    return vector


def _packed(elements: list[dict[str, Any]]) -> bytes | None:
    """Pack the elements as 32-bit floats. Return None unless each is exactly `{"N": text}` with a finite number."""
    with suppress(KeyError, TypeError, ValueError, OverflowError):
        texts = [element["N"] for element in elements]
        # `float` also reads blanks, underscores, "nan" and the digits of other scripts.
        if sum(map(len, elements)) == len(texts) and not "".join(texts).encode().translate(None, _NUMBER_CHARACTERS):
            numbers = list(map(float, texts))
            if isfinite(sum(numbers)):
                return struct.pack(f"<{len(numbers)}f", *numbers)
    return None
