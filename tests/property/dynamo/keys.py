"""Strategies for key values, and their order."""

from base64 import b64decode, b64encode
from fractions import Fraction
from typing import Any

from hypothesis import strategies as st

from tests.support.samples.value_strategies import binaries, numbers, texts
from trizone.dynamo.table import ScalarType

_awkward = st.text(st.sampled_from("\x00\x01\x7f\x80\xff\uffff\U0001f600"), max_size=20)
_zeros_and_ones = st.lists(st.sampled_from([0, 1, 0xFE, 0xFF]), max_size=20).map(
    lambda data: b64encode(bytes(data)).decode()
)
CONTENTS: dict[ScalarType, st.SearchStrategy[str]] = {
    "S": texts | _awkward,
    "B": binaries | _zeros_and_ones,
    "N": numbers,
}


def order(kind: str, content: str) -> Any:
    """What DynamoDB sorts by."""
    if kind == "N":
        return Fraction(content)
    return content.encode() if kind == "S" else b64decode(content)
