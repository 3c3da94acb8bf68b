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


def list_id(names: Sequence[str]) -> int:
    """The id of a list of names. Clients keep ids while the cache restarts, so this must never change."""
    if not names:
        return EMPTY_LIST_ID
    digest = blake2b(cbor.write(names), digest_size=8, key=b"trizone attribute list").digest()
    # Hashed ids start above `EMPTY_LIST_ID`.
    return 2 + int.from_bytes(digest, "big") % (LIST_ID_END - 2)


def read_number(value: object) -> str:
    """The normalised text of a number. A float, which JavaScript sends, stands for its shortest text."""
    if type(value) is Tagged and value.tag == cbor.DECIMAL:
        exponent, digits = cbor.sized(value.value, 2)
        return normalise(f"{expect(digits, int)}E{expect(exponent, int)}")
    return normalise(repr(value if type(value) is float else expect(value, int)))


def wire_number(text: str) -> int | Tagged:
    """Encode a normalised number. Large integers go as decimals, which JavaScript prints without an exponent."""
    whole, _, fraction = text.partition(".")
    if not fraction and abs(int(whole)) < 1 << 53:
        return int(whole)
    # A decimal is [exponent, digits]. Trailing zeros move into the exponent only if there would be too many digits.
    digits = whole.rstrip("0") if len(whole.lstrip("-")) > DIGITS_MAX else whole
    return Tagged(cbor.DECIMAL, [len(whole) - len(digits) - len(fraction), int(digits + fraction)])


def read_binary(value: object) -> str:
    """A byte string in Base64."""
    return b2a_base64(expect(value, bytes), newline=False).decode()


READ_SCALAR: dict[str, Callable[[Any], str]] = {
    "S": lambda value: expect(value, str),
    "N": read_number,
    "B": read_binary,
}
WIRE_SCALAR: dict[str, Callable[[str], Any]] = {"S": str, "N": wire_number, "B": a2b_base64}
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


def wire_value(value: AttributeValue) -> Any:
    """The CBOR value of a canonical attribute value."""
    ((kind, content),) = value.items()
    if kind in WIRE_SCALAR:
        return WIRE_SCALAR[kind](content)
    if kind == "L":
        return [wire_value(member) for member in content]
    if kind == "M":
        return {name: wire_value(member) for name, member in content.items()}
    if kind in _SET_TAGS:
        return Tagged(_SET_TAGS[kind], [WIRE_SCALAR[kind[0]](member) for member in content])
    return content if kind == "BOOL" else None
