"""Attribute values between CBOR and DynamoDB's JSON, and the ids of lists of attribute names. Pure.

`read_` functions decode what DAX clients send, and `wire_` functions encode for them. Their protocol replaces an item's
attribute names with the id of their list.
"""

from binascii import a2b_base64, b2a_base64
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from hashlib import blake2b
from itertools import batched
from typing import Any

from trizone.cache.wire import cbor
from trizone.cache.wire.cbor import Tagged, expect
from trizone.cache.wire.pace import CONTAINER_VALUES, STEP_VALUES, Pace
from trizone.cluster.runtime.steps import Steps
from trizone.dynamo.number import DIGITS_MAX, normalise
from trizone.dynamo.values import NESTING_MAX, AttributeValue, Item, too_deep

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


def read_values(values: Iterable[Any], pace: Pace, depth: int = 1) -> Steps[list[AttributeValue]]:
    """Return the attribute values that these CBOR values stand for."""
    found: list[AttributeValue] = []
    for value in values:
        if depth > NESTING_MAX:
            raise too_deep()
        kind = type(value)
        if kind is list:
            found.append({"L": (yield from read_values(value, pace, depth + 1))})
        elif kind is dict:
            found.append({"M": (yield from read_members(value, pace, depth + 1))})
        elif kind is Tagged and (name := _SET_KINDS.get(value.tag)):
            found.append({name: (yield from _mapped(READ_SCALAR[name[0]], expect(value.value, list), pace))})
        else:
            found.append(_read_scalar(value))
        if pace.is_due():
            yield
    return found


def read_members(members: Mapping[Any, Any], pace: Pace, depth: int = 1) -> Steps[Item]:
    """Return the attributes that a CBOR map stands for."""
    names = [expect(name, str) for name in members]
    values = yield from read_values(members.values(), pace, depth)
    return dict(zip(names, values, strict=True))


def _read_scalar(value: Any) -> AttributeValue:
    kind = type(value)
    if kind is str or kind is bool:
        return {"S" if kind is str else "BOOL": value}
    if value is None or kind is bytes:
        return {"NULL": True} if value is None else {"B": read_binary(value)}
    return {"N": read_number(value)}


def wire_value(value: AttributeValue, pace: Pace) -> Steps[cbor.Encoded]:
    """Encode a canonical attribute value."""
    out = cbor.Encoded()
    yield from append_values(out, [value], pace)
    return out


def append_values(
    out: bytearray, values: Collection[AttributeValue], pace: Pace, names: Iterator[str] | None = None
) -> Steps[None]:
    """Encode canonical attribute values at the end of `out`, each after its name if there are `names`.

    This is most of the work of a miss.
    """
    if pace.is_due(CONTAINER_VALUES + len(values)):
        yield
        if len(values) > STEP_VALUES:
            for part in batched(values, STEP_VALUES, strict=False):
                yield from append_values(out, part, pace, names)
            return
    for value in values:
        if names is not None:
            out += cbor.text(next(names))
        if "S" in value:
            out += cbor.text(value["S"])
        elif "N" in value:
            out += wire_number(value["N"])
        elif "M" in value:
            out += cbor.head(cbor.MAP, len(value["M"]))
            yield from append_values(out, value["M"].values(), pace, iter(value["M"]))
        elif "L" in value:
            out += cbor.head(cbor.ARRAY, len(value["L"]))
            yield from append_values(out, value["L"], pace)
        elif "BOOL" in value:
            out.append(cbor.TRUE if value["BOOL"] else cbor.FALSE)
        elif "NULL" in value:
            out.append(cbor.NULL)
        elif "B" in value:
            out += WIRE_SCALAR["B"](value["B"])
        else:
            ((kind, members),) = value.items()
            out += cbor.head(cbor.TAG, _SET_TAGS[kind]) + cbor.head(cbor.ARRAY, len(members))
            out += b"".join((yield from _mapped(WIRE_SCALAR[kind[0]], members, pace)))


def _mapped[Result](convert: Callable[[Any], Result], members: list[Any], pace: Pace) -> Steps[list[Result]]:
    """Convert each member of a set."""
    results: list[Result] = []
    for part in batched(members, STEP_VALUES, strict=False):
        results += map(convert, part)
        if pace.is_due(len(part)):
            yield
    return results
