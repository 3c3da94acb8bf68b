"""The inverses of the key encodings. The product only compares keys; tests decode them to show that nothing is lost."""

from trizone.dynamo.keys import _GROUP, _GROUP_FULL
from trizone.dynamo.number import _COMPLEMENT, _EXPONENT_BIAS, _EXPONENT_HIGH, _POSITIVE, _ZERO, _Parts, _plain


def decode_range(data: bytes, at: int = 0) -> tuple[bytes, int]:
    """The bytes that `encode_range` delimited at `at`, and where the next value begins."""
    value = bytearray()
    while True:
        counted = data[at + _GROUP]
        value += data[at : at + min(counted, _GROUP)]
        at += _GROUP + 1
        if counted != _GROUP_FULL:
            return bytes(value), at


def decode_ordered(data: bytes) -> str:
    """The normalised number that `encode_ordered` was given."""
    if data == _ZERO:
        return "0"
    if data[0] == _POSITIVE:
        return _plain(_Parts(False, data[2:].hex().rstrip("0"), data[1] - _EXPONENT_BIAS))
    digits = data[2:-1].hex().translate(_COMPLEMENT)
    return _plain(_Parts(True, digits.rstrip("0"), _EXPONENT_HIGH - data[1]))
