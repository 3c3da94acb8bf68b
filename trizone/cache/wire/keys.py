"""Primary keys as byte strings, which only the table's key schema can decode. Pure.

In DAX's protocol, a lone string or binary partition key is sent *raw*, as its bare bytes. Any other partition key is a
CBOR value, followed by the raw sort key if there is one. A raw number has the order-preserving encoding described
below. `read_` functions decode, and `wire_` functions encode.
"""

from binascii import a2b_base64

from trizone.cache.wire import cbor
from trizone.cache.wire.cbor import WireError
from trizone.cache.wire.values import READ_SCALAR, WIRE_SCALAR, read_binary
from trizone.dynamo.keys import wrong_key
from trizone.dynamo.number import DIGITS_MAX, normalise
from trizone.dynamo.values import Item

type Schema = tuple[tuple[str, str], ...]
"""The name and type of the partition key, and those of the sort key if there is one."""

# A numeric sort key is ±0.digits × 10^exponent. A header holds the sign and the exponent. Groups of three digits follow
# in 10 bits each, then a group that says how many digits of the last one count. Negative numbers are complemented.
_ZERO = b"\x80"
_SHORT_EXPONENTS = range(-62, 62)
_SHORT_BIAS, _LONG_BIAS, _GROUP_BIAS = 0xC0, 1 << 31, 12
_TINY, _HUGE = 0x81, 0xFE  # headers that four bytes of exponent follow
_NUMBER_SIZE_MAX = 128
_COMPLEMENT = bytes(range(255, -1, -1))


def read_key(schema: Schema, data: bytes) -> Item:
    """The canonical key. Bytes that do not fit are a ValidationException: the client may know another schema."""
    name, kind = schema[0]
    try:
        if len(schema) == 1 and kind != "N":
            return {name: {kind: _read_raw(kind, data)}}
        reader = cbor.CborReader(size_max=len(data), count_max=8, depth_max=3)
        reader.feed(data)
        key = {name: {kind: READ_SCALAR[kind](reader.take())}}
        if len(schema) == 2:
            name, kind = schema[1]
            key[name] = {kind: _read_raw(kind, data[reader.size :])}
        elif reader.unread:
            raise wrong_key()
    except WireError:
        raise wrong_key() from None
    return key


def wire_key(schema: Schema, item: Item) -> bytes:
    """The bytes of a canonical item's key."""
    name, kind = schema[0]
    if len(schema) == 1 and kind != "N":
        return _wire_raw(kind, item[name][kind])
    partition_key = WIRE_SCALAR[kind](item[name][kind])
    if len(schema) == 1:
        return partition_key
    name, kind = schema[1]
    return partition_key + _wire_raw(kind, item[name][kind])


def _read_raw(kind: str, data: bytes) -> str:
    if kind == "S":
        return cbor.text_of(data)
    return read_binary(data) if kind == "B" else _read_ordered(data)


def _wire_raw(kind: str, content: str) -> bytes:
    if kind == "S":
        return content.encode()
    return a2b_base64(content) if kind == "B" else _wire_ordered(content)


def _read_ordered(data: bytes) -> str:
    """Decode a numeric sort key to its normalised text."""
    if not 0 < len(data) <= _NUMBER_SIZE_MAX:
        raise wrong_key()
    sign = "-" if data[0] < _ZERO[0] else ""
    data = data.translate(_COMPLEMENT) if sign else data
    if data == _ZERO:
        return "0"
    if data[0] in (_TINY, _HUGE):
        exponent, data = int.from_bytes(data[1:5], "big") - _LONG_BIAS, data[5:]
    else:
        exponent, data = data[0] - _SHORT_BIAS, data[1:]
    bits = int.from_bytes(data, "big")
    # Cut the bits into groups of 10. `last` is the terminator: 0 to 2, for one to three digits in the final group.
    *groups, last = [bits >> shift & 1023 for shift in range(8 * len(data) - 10, -1, -10)] or [0]
    if not groups or last > 2 or not all(0 <= group - _GROUP_BIAS < 1000 for group in groups):
        raise wrong_key()
    return normalise(f"{sign}0.{''.join([f'{group - _GROUP_BIAS:03}' for group in groups])}E{exponent}")


def _wire_ordered(text: str) -> bytes:
    """Encode a normalised number as a sort key."""
    if text == "0":
        return _ZERO
    whole, _, fraction = text.lstrip("-").partition(".")
    significant = (whole + fraction).lstrip("0")
    exponent = len(significant) - len(fraction)
    # Without its zeros, the clients for Go would give 100 as 1E2, which their SDK cannot read as an integer.
    digits = significant if len(significant) <= DIGITS_MAX else significant.rstrip("0")
    if exponent in _SHORT_EXPONENTS:
        header = bytes((_SHORT_BIAS + exponent,))
    else:
        header = bytes((_TINY if exponent < 0 else _HUGE,)) + (_LONG_BIAS + exponent).to_bytes(4, "big")
    groups = [int(digits[at : at + 3].ljust(3, "0")) + _GROUP_BIAS for at in range(0, len(digits), 3)]
    bits = "".join([f"{group:010b}" for group in (*groups, (len(digits) - 1) % 3)])
    if text[0] == "-":
        # 48 and 49 are the characters "0" and "1", so this flips every bit.
        header, bits = header.translate(_COMPLEMENT), bits.translate({48: 49, 49: 48})
    size = (len(bits) + 7) // 8
    return header + int(bits.ljust(8 * size, "0"), 2).to_bytes(size, "big")
