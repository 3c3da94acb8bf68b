"""Attribute values between CBOR and DynamoDB's JSON, and the ids of lists of attribute names. Pure.

`read_` functions decode what DAX clients send, and `wire_` functions encode for them. Their protocol replaces an item's
attribute names with the id of their list.
"""

from binascii import a2b_base64, b2a_base64
from collections.abc import Callable, Sequence
from hashlib import blake2b
from typing import Any

from trizone.cache.wire import cbor
from trizone.cache.wire.cbor import Tagged, expect
from trizone.dynamo.number import DIGITS_MAX, normalise
from trizone.dynamo.values import NESTING_MAX, AttributeValue, too_deep

EMPTY_LIST_ID = 1
LIST_ID_END = 1 << 52
"""All ids are below this, because JavaScript's numbers are exact only below 2^53."""
_INTEGER_END = 1 << 53
_DECIMAL_START = cbor.head(cbor.TAG, cbor.DECIMAL) + cbor.head(cbor.ARRAY, 2)


def list_id(names: Sequence[str]) -> int:
    """The id of a list of names. Clients keep ids while the cache restarts, so this must never change."""
    if not names:
        return EMPTY_LIST_ID
    encoded = cbor.head(cbor.ARRAY, len(names)) + b"".join(map(cbor.text, names))
    digest = blake2b(encoded, digest_size=8, key=b"trizone attribute list").digest()
    # Hashed ids start above `EMPTY_LIST_ID`.
    return 2 + int.from_bytes(digest, "big") % (LIST_ID_END - 2)


def read_number(value: object) -> str:
    """The normalised text of a number. A float, which JavaScript sends, stands for its shortest text."""
    if type(value) is Tagged and value.tag == cbor.DECIMAL:
        exponent, digits = cbor.sized(value.value, 2)
        return normalise(f"{expect(digits, int)}E{expect(exponent, int)}")
    return normalise(repr(value if type(value) is float else expect(value, int)))


def wire_number(text: str) -> bytes:
    """Encode a normalised number. Large integers go as decimals, which JavaScript prints without an exponent."""
    whole, _, fraction = text.partition(".")
    if not fraction and -_INTEGER_END < (number := int(whole)) < _INTEGER_END:
        return cbor.integer(number)
    # A decimal is [exponent, digits]. Trailing zeros move into the exponent only if there would be too many digits.
    digits = whole.rstrip("0") if len(whole.lstrip("-")) > DIGITS_MAX else whole
    exponent = len(whole) - len(digits) - len(fraction)
    return _DECIMAL_START + cbor.integer(exponent) + cbor.integer(int(digits + fraction))


def read_binary(value: object) -> str:
    """A byte string in Base64."""
    return b2a_base64(expect(value, bytes), newline=False).decode()


READ_SCALAR: dict[str, Callable[[Any], str]] = {
    "S": lambda value: expect(value, str),
    "N": read_number,
    "B": read_binary,
}
WIRE_SCALAR: dict[str, Callable[[str], bytes]] = {
    "S": cbor.text,
    "N": wire_number,
    "B": lambda text: cbor.byte_string(a2b_base64(text)),
}
_SET_KINDS = {cbor.STRING_SET: "SS", cbor.NUMBER_SET: "NS", cbor.BINARY_SET: "BS"}
_SET_TAGS = {kind: tag for tag, kind in _SET_KINDS.items()}


def read_value(value: Any, depth: int = 1) -> AttributeValue:
    """The attribute value that a CBOR value stands for."""
    if depth > NESTING_MAX:
        raise too_deep()
    kind = type(value)
    if kind is str or kind is bool:
        return {"S" if kind is str else "BOOL": value}
    if value is None or kind is bytes:
        return {"NULL": True} if value is None else {"B": read_binary(value)}
    if kind is list:
        return {"L": [read_value(member, depth + 1) for member in value]}
    if kind is dict:
        return {"M": {expect(name, str): read_value(member, depth + 1) for name, member in value.items()}}
    if kind is Tagged and (name := _SET_KINDS.get(value.tag)):
        return {name: [READ_SCALAR[name[0]](member) for member in expect(value.value, list)]}
    return {"N": read_number(value)}


def wire_value(value: AttributeValue) -> cbor.Encoded:
    """Encode a canonical attribute value."""
    out = cbor.Encoded()
    append_value(out, value)
    return out


def append_value(out: bytearray, value: AttributeValue) -> None:
    """Encode a canonical attribute value at the end of `out`. This is most of the work of a miss."""
    if "S" in value:
        out += cbor.text(value["S"])
    elif "N" in value:
        out += wire_number(value["N"])
    elif "M" in value:
        out += cbor.head(cbor.MAP, len(value["M"]))
        for name, member in value["M"].items():
            out += cbor.text(name)
            append_value(out, member)
    elif "L" in value:
        out += cbor.head(cbor.ARRAY, len(value["L"]))
        for member in value["L"]:
            append_value(out, member)
    elif "BOOL" in value:
        out.append(cbor.TRUE if value["BOOL"] else cbor.FALSE)
    elif "NULL" in value:
        out.append(cbor.NULL)
    elif "B" in value:
        out += WIRE_SCALAR["B"](value["B"])
    else:
        ((kind, members),) = value.items()
        out += cbor.head(cbor.TAG, _SET_TAGS[kind]) + cbor.head(cbor.ARRAY, len(members))
        out += b"".join(map(WIRE_SCALAR[kind[0]], members))
