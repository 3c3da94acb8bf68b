"""The part of CBOR (RFC 8949) that DAX uses: a bounded, incremental reader, and a writer. Pure.

Each value starts with a *head*: three bits of *major type*, and five bits of *argument* (a number, length or tag). 24
to 27 there mean that the argument follows in 1, 2, 4 or 8 bytes. 31 means an indefinite length, which a break byte
ends; the reader represents it as -1.
"""

import struct
from dataclasses import dataclass
from typing import Any, Final

from trizone.cache.wire.pace import STEP_VALUES, Pace
from trizone.cluster.runtime.steps import Steps

UNSIGNED, NEGATIVE, BYTES, TEXT, ARRAY, MAP, TAG, SIMPLE = range(8)
# Tags: the standard ones, and then DAX's own.
BIG_UNSIGNED, BIG_NEGATIVE, DECIMAL = 2, 3, 4
STRING_SET, NUMBER_SET, BINARY_SET, LIST_INDEX = 3321, 3322, 3323, 3324
FALSE, TRUE, NULL = 0xF4, 0xF5, 0xF6
MORE: Final = object()
"""What `CborReader.take` returns before a value is complete."""

_TAGS = frozenset((BIG_UNSIGNED, BIG_NEGATIVE, DECIMAL, STRING_SET, NUMBER_SET, BINARY_SET, LIST_INDEX))
_CONSTANTS = {FALSE: False, TRUE: True, NULL: None}
_FLOATS = {0xF9: ">e", 0xFA: ">f", 0xFB: ">d"}
_BREAK = 0xFF
_BIG_SIZE_MAX = 128  # DynamoDB's largest number takes 53 bytes


class WireError(Exception):
    """The bytes are not the protocol, so their connection cannot go on."""


class WireLimitError(WireError):
    """The input exceeds the reader's limits. The reader can go on once they are raised."""

    def __init__(self) -> None:
        super().__init__("it is too large")


@dataclass(frozen=True, slots=True)
class Tagged:
    """A value with a tag. Big integers are plain `int`s instead."""

    tag: int
    value: Any


class OpenMap(dict[Any, Any]):
    """A map that is written with an indefinite length."""


class Encoded(bytearray):
    """Values that are already CBOR, and are written as they are."""

    __slots__ = ()


def expect[T](value: object, kind: type[T]) -> T:
    """The value, which must be of exactly this type."""
    if type(value) is not kind:
        raise WireError(f"expected {kind.__name__}, found {type(value).__name__}")
    return value


def sized(value: object, length: int) -> list[Any]:
    """The value, which must be an array of this length."""
    members = expect(value, list)
    if len(members) != length:
        raise WireError(f"expected {length} values, found {len(members)}")
    return members


def text_of(data: object) -> str:
    """The text in a byte string."""
    try:
        return expect(data, bytes).decode()
    except UnicodeDecodeError:
        raise WireError("a text is not UTF-8") from None


class CborReader:
    """Reads consecutive values from bytes that come in pieces. It keeps its place, so it reads no value twice.

    `size` and `count` are the bytes and values read so far, which the owner may reset. Of equal keys in a map the last
    counts: the Python client sends a condition first as text and then as a tree.
    """

    def __init__(self, *, size_max: int, count_max: int, depth_max: int) -> None:
        self.size_max, self.count_max, self._depth_max = size_max, count_max, depth_max
        self.size = self.count = 0
        self._data: bytes | bytearray = b""
        self._at = 0
        self._open: list[tuple[int, int, int, list[Any]]] = []  # major type, argument, members wanted, members

    @property
    def unread(self) -> int:
        """Bytes that were fed and not yet read."""
        return len(self._data) - self._at

    def feed(self, data: bytes) -> None:
        """Add the next piece."""
        if self._at == len(self._data):
            self._data = data
        else:
            kept = self._data if isinstance(self._data, bytearray) else bytearray(self._data)
            del kept[: self._at]
            kept += data
            self._data = kept
        self._at = 0

    def take(self) -> Any:
        """Return the next complete top-level value, or `MORE` if it needs more input. Raises WireError."""
        data, opened = self._data, self._open
        while (at := self._at) < len(data):
            first = data[at]
            major, argument, start = first >> 5, first & 31, at + 1
            if argument >= 24:
                argument, start = _long_argument(data, start, major, argument)
            # The head is data[at:start]. Only strings have content after it, up to `end`.
            end = start + argument if BYTES <= major <= TEXT and start <= len(data) else start
            if self.size + end - at > self.size_max or self.count >= self.count_max:
                raise WireLimitError
            if end > len(data):
                break
            self._at, self.size, self.count = end, self.size + end - at, self.count + 1
            if end == len(data):
                self._data, self._at = b"", 0  # an idle connection holds no memory
            if major <= NEGATIVE:
                value: Any = ~argument if major else argument
            elif major <= TEXT:
                value = bytes(data[start:end]) if major == BYTES else text_of(bytes(data[start:end]))
            else:
                value = self._simple(first, data[at + 1 : end]) if major == SIMPLE else self._begin(major, argument)
            if opened and value is not MORE:
                value = self._add(value)
            if value is not MORE:
                return value
            data = self._data
        self.feed(b"")  # drops what was read, which nobody counts any more
        return MORE

    def _begin(self, major: int, argument: int) -> Any:
        """Open an array, map or tag, and return `MORE`. An empty array or map is returned at once."""
        if major == TAG and argument not in _TAGS:
            raise WireError(f"the tag {argument} is unknown")
        if argument == 0:
            return [] if major == ARRAY else {}
        if len(self._open) >= self._depth_max:
            raise WireError("it is nested too deeply")
        self._open.append((major, argument, 1 if major == TAG else argument * (2 if major == MAP else 1), []))
        return MORE

    def _add(self, value: Any) -> Any:
        """Put a value into the innermost container. Returns the outermost one if that completes it."""
        while self._open:
            major, argument, wanted, members = self._open[-1]
            members.append(value)
            if len(members) != wanted:
                return MORE
            self._open.pop()
            value = _container(major, argument, members)
        return value

    def _simple(self, first: int, content: bytes | bytearray) -> Any:
        """Return a constant or a float, or for a break the container of indefinite length that it closes."""
        if first in _CONSTANTS:
            return _CONSTANTS[first]
        if first in _FLOATS:
            return struct.unpack(_FLOATS[first], content)[0]
        if first != _BREAK or not self._open or self._open[-1][1] >= 0:
            raise WireError(f"no value begins with the byte {first}")
        major, argument, _, members = self._open.pop()
        return _container(major, argument, members)


def _long_argument(data: bytes | bytearray, start: int, major: int, short: int) -> tuple[int, int]:
    """A head's argument, -1 for an indefinite length, and the head's end, which may lie beyond the data."""
    if short < 28:
        end = start + (1 << short - 24)
        return int.from_bytes(data[start:end], "big"), end
    if short == 31 and major in (ARRAY, MAP, SIMPLE):
        return -1, start
    raise WireError(f"no value begins with the byte {major << 5 | short}")


def _container(major: int, argument: int, members: list[Any]) -> Any:
    """Build a finished array, map or tagged value from its members."""
    if major == ARRAY:
        return members
    if major == MAP:
        names = members[::2]
        # Integers are the few options: large ones could be chosen to collide in a dict.
        if len(members) % 2 or not all(type(name) is str or (type(name) is int and 0 <= name < 4096) for name in names):
            raise WireError("a map has a wrong key")
        return dict(zip(names, members[1::2], strict=True))
    if argument > BIG_NEGATIVE:
        return Tagged(argument, members[0])
    if len(expect(members[0], bytes)) > _BIG_SIZE_MAX:
        raise WireError("an integer is too long")
    magnitude = int.from_bytes(members[0], "big")
    return magnitude if argument == BIG_UNSIGNED else ~magnitude


def read_all(reader: CborReader, data: bytes, pace: Pace) -> Steps[list[Any]]:
    """Return the values of a byte string, which must end with the last of them."""
    values, value = [], None
    for start in range(0, len(data), STEP_VALUES):  # a value may be a single byte
        reader.feed(data[start : start + STEP_VALUES])
        count_before = reader.count
        while reader.unread and (value := reader.take()) is not MORE:
            values.append(value)
        if pace.is_due(1 + reader.count - count_before):
            yield
    if value is MORE:
        raise WireError("a value is cut off")
    return values


def write(*values: Any) -> bytes:
    """The values, one after another."""
    out = bytearray()
    for value in values:
        _write(out, value)
    return bytes(out)


def _write(out: bytearray, value: Any) -> None:
    if isinstance(value, Encoded):
        out += value
    elif isinstance(value, (str, bytes)):
        out += text(value) if isinstance(value, str) else byte_string(value)
    elif value is None or isinstance(value, bool):
        out.append(NULL if value is None else FALSE + value)
    elif isinstance(value, int):
        out += integer(value)
    elif isinstance(value, float):
        out += struct.pack(">Bd", 0xFB, value)
    elif isinstance(value, Tagged):
        out += head(TAG, value.tag)
        _write(out, value.value)
    elif isinstance(value, dict):
        _write_map(out, value)
    else:
        out += head(ARRAY, len(value))
        for member in value:
            _write(out, member)


def _write_map(out: bytearray, members: dict[Any, Any]) -> None:
    is_open = isinstance(members, OpenMap)
    out += bytes((MAP << 5 | 31,)) if is_open else head(MAP, len(members))
    for name, member in members.items():
        _write(out, name)
        _write(out, member)
    if is_open:
        out.append(_BREAK)


def text(content: str) -> bytes:
    """Encode a string."""
    data = content.encode()
    return (_TEXT_HEADS[size] if (size := len(data)) < 256 else head(TEXT, size)) + data


def byte_string(content: bytes | bytearray) -> bytes:
    """Encode bytes."""
    return head(BYTES, len(content)) + content


def integer(value: int) -> bytes:
    """Encode an integer of any size."""
    major, magnitude = (NEGATIVE, ~value) if value < 0 else (UNSIGNED, value)
    if magnitude < 1 << 64 and value != -(1 << 53):  # the JavaScript client can read that one only with a tag
        return head(major, magnitude)
    return head(TAG, BIG_UNSIGNED + major) + byte_string(magnitude.to_bytes((magnitude.bit_length() + 7) // 8))


def head(major: int, argument: int) -> bytes:
    """Encode the shortest head with this argument, which is below 2^64."""
    if argument < 24:
        return (major << 5 | argument).to_bytes()
    if argument < 1 << 8:
        return _pack_8_bits(major << 5 | 24, argument)
    if argument < 1 << 16:
        return _pack_16_bits(major << 5 | 25, argument)
    if argument < 1 << 32:
        return _pack_32_bits(major << 5 | 26, argument)
    return _pack_64_bits(major << 5 | 27, argument)


_pack_8_bits, _pack_16_bits, _pack_32_bits, _pack_64_bits = (struct.Struct(f">B{code}").pack for code in "BHIQ")
_TEXT_HEADS: Final = [head(TEXT, size) for size in range(256)]
