"""Parses binary Ion 1.0, by the format's specification, at a bounded cost for each top-level value.

amazon.ion cannot be stopped inside a value or a symbol table, and its C extension crashes at a name that is not UTF-8.

Each value begins with a descriptor byte. Its high four bits are the type (`kind`), and the rest the length (`size`).
Names and annotations are symbols: indexes into a table that the file defines.
"""

import io
import struct
from collections.abc import Iterator, Mapping
from decimal import Decimal
from typing import Any, Final

from trizone.formats.rows import RECORD_BYTES_MAX, RECORD_TOO_LARGE, TOO_MANY_VALUES, FileError

VERSION_MARKER: Final = b"\xe0\x01\x00\xea"
NO_VALUE: Final = object()
"""Stands for padding, a version marker, a symbol table, or a pause within a long value."""
NUMBER_TOO_LONG: Final = "A number has more than 1,000 digits"

_NUMBER_BYTES_MAX: Final = 416
_SYMBOL_BYTES_MAX: Final = 64 << 20
"""The largest symbol table. Each symbol counts as its length plus `_SYMBOL_BYTES`."""
_SYMBOL_BYTES: Final = 64
_STEP_BYTES: Final = 8 << 10
"""The parser pauses after this many bytes, so that its caller can do other work."""
TABLE: Final = "$ion_symbol_table"
_SYSTEM_SYMBOLS: Final = (
    None,
    "$ion",
    "$ion_1_0",
    TABLE,
    "name",
    "version",
    "imports",
    "symbols",
    "max_id",
    "$ion_shared_symbol_table",
)
# The type codes.
(_PAD, _BOOL, _POSITIVE, _NEGATIVE, _FLOAT, _DECIMAL, _TIME, _SYMBOL) = range(8)
(_STRING, _CLOB, _BLOB, _LIST, _SEXP, _STRUCT, _ANNOTATED) = range(8, 15)
# The special length codes.
_LONG = 14  # the length follows as a VarUInt
_NULL = 15
_LENGTH_MASK: Final = 0x0F
_SORTED_STRUCT: Final = _STRUCT << 4 | 1
"""The descriptor of a struct with sorted fields, whose length always follows as a VarUInt."""
_HEAD_BYTES_MAX: Final = 12
"""Enough for a descriptor and any valid length."""


class AnnotatedList(list[Any]):
    """A list with the texts of its annotations."""

    annotations: tuple[str | None, ...] = ()


class _Foreign:
    """A value for which DynamoDB has no type."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __repr__(self) -> str:
        return self._name


NO_TEXT: Final = _Foreign("a symbol without text")


class SymbolTable:
    """The symbols in use, of text or binary Ion."""

    def __init__(self) -> None:
        self._symbols: list[str | None] = list(_SYSTEM_SYMBOLS)
        self._bytes = 0

    def take(self, table: Mapping[str | None, Any]) -> None:
        """Apply a symbol table from the file. An empty one resets the symbols. Raises ValueError and FileError."""
        imports = table.get("imports")
        symbols = table.get("symbols")
        if isinstance(imports, list):
            for each in imports:
                if isinstance(each, Mapping) and each.get("name", "$ion") != "$ion":
                    raise ValueError(f"The shared symbol table {each['name']!r} is unknown")
        if imports != TABLE:  # importing `TABLE` means appending to the current symbols
            self._symbols = list(_SYSTEM_SYMBOLS)
            self._bytes = 0
        added: list[str | None] = []
        if isinstance(symbols, list):
            added = [each if isinstance(each, str) else None for each in symbols]
        self._symbols += added
        self._bytes += sum(_SYMBOL_BYTES + len(each or "") for each in added)
        if self._bytes > _SYMBOL_BYTES_MAX:
            raise FileError("The symbol table is larger than 64 MB")

    def text(self, number: int) -> str | None:
        """Return a symbol's text, or None if it has none. Raises ValueError if the symbol is not defined."""
        if number >= len(self._symbols):
            raise ValueError(f"the symbol {number} is not defined")
        return self._symbols[number]


def binary_values(content: io.BufferedReader, values_max: int) -> Iterator[Any]:
    """Yield the top-level values, and `NO_VALUE`. Raises FileError."""
    parser = _BinaryParser(values_max)
    try:
        while data := _top_level(content):
            yield from parser.parse(data)
    except (ValueError, ArithmeticError, IndexError, struct.error) as error:
        raise FileError(f"Invalid Ion: {error}") from error


def _top_level(content: io.BufferedReader) -> bytes:
    """Read the bytes of the next top-level value. The result is empty at the end of the file."""
    if not (head := content.read(1)):
        return b""
    if head[0] == VERSION_MARKER[0]:
        return head + content.read(len(VERSION_MARKER) - 1)
    if _has_long_length(head[0]):
        while byte := content.read(1):
            head += byte
            if byte[0] & 0x80 or len(head) >= _HEAD_BYTES_MAX:  # the high bit ends a VarUInt
                break
    start, end = _extent(head, 0)
    if end > RECORD_BYTES_MAX:
        raise FileError(RECORD_TOO_LARGE)
    return head + content.read(end - start)


def _has_long_length(descriptor: int) -> bool:
    return descriptor & _LENGTH_MASK == _LONG or descriptor == _SORTED_STRUCT


def _extent(data: bytes, at: int) -> tuple[int, int]:
    """Return where the content of the value at `at` begins and ends."""
    descriptor = data[at]
    if _has_long_length(descriptor):
        length, at = _unsigned(data, at + 1)
        return at, at + length
    empty = descriptor & _LENGTH_MASK == _NULL or descriptor >> 4 == _BOOL
    return at + 1, at + 1 + (0 if empty else descriptor & _LENGTH_MASK)


def _unsigned(data: bytes, at: int) -> tuple[int, int]:
    """Decode a VarUInt, and return it with the offset after it."""
    number = 0
    for end, byte in enumerate(data[at : at + 10], at + 1):
        number = number << 7 | byte & 0x7F
        if byte & 0x80:
            return number, end
    raise ValueError("a length or symbol does not end")


class _BinaryParser:
    """The parser of one file. Each top-level value may contain up to `values_max` values."""

    def __init__(self, values_max: int) -> None:
        self._values_max = values_max
        self._symbols = SymbolTable()
        self._data = b""
        self._left = 0  # what remains of `values_max` for the current top-level value

    def parse(self, data: bytes) -> Iterator[Any]:
        """Parse one top-level value. Yield `NO_VALUE` at each pause, and then the value."""
        if data == VERSION_MARKER:
            self._symbols.take({})
            yield NO_VALUE
            return
        self._data = data
        self._left = self._values_max
        top: list[Any] = []
        yield from self._fill(top)
        value: Any = top[0] if top else NO_VALUE
        names, kind, *_ = self._head(0, len(data))
        if kind == _STRUCT and names[:1] == (TABLE,):
            self._symbols.take(value or {})
            value = NO_VALUE
        yield NO_VALUE if kind == _SYMBOL and value == "$ion_1_0" else value

    def _fill(self, container: Any) -> Iterator[object]:
        """Parse the data into `container`, without recursion. Yield `NO_VALUE` at each pause."""
        at = 0
        end = len(self._data)  # where the current container ends
        name = 0  # in a struct, the symbol of the current field's name
        pause_at = _STEP_BYTES
        parents: list[tuple[Any, int]] = []
        while at < end or parents:
            if at == end:
                container, end = parents.pop()
                continue
            if at > pause_at:
                pause_at = at + _STEP_BYTES
                yield NO_VALUE
            in_struct = type(container) is dict
            if in_struct:
                name, at = _unsigned(self._data, at)
            names, kind, size, start, at = self._head(at, end)
            self._spend(1)
            value: Any = None
            if size != _NULL:
                value = self._scalar(kind, size, self._data[start:at]) if kind < _LIST else _container(kind, names)
            if value is NO_VALUE:
                continue
            if in_struct:
                container[self._text(name)] = value
            else:
                container.append(value)
            if kind >= _LIST and start < at:  # a container with content: descend into it
                parents.append((container, end))
                container = value
                end = at
                at = start

    def _head(self, at: int, limit: int) -> tuple[tuple[str | None, ...], int, int, int, int]:
        """Return the annotations, type code and length code of the value at `at`, and its content's start and end."""
        names: tuple[str | None, ...] = ()
        start, end = _extent(self._data, at)
        if self._data[at] >> 4 == _ANNOTATED and end <= limit:
            names, at = self._annotations(start)
            start, inner_end = _extent(self._data, at)
            if not names or inner_end != end or self._data[at] < _NULL:  # descriptors below 0x0F are padding
                raise ValueError("an annotation is damaged")
        kind, size = divmod(self._data[at], 16)
        if end > limit or kind >= _ANNOTATED:
            raise ValueError("a value is cut off or damaged")
        return names, kind, size, start, end

    def _scalar(self, kind: int, size: int, content: bytes) -> Any:
        if kind >= _STRING:
            return content.decode() if kind == _STRING else content
        if kind == _PAD:
            return NO_VALUE
        if len(content) > _NUMBER_BYTES_MAX:
            raise FileError(NUMBER_TOO_LONG)
        if kind == _BOOL:
            return (False, True)[size]  # the length code is the value; an invalid one raises IndexError
        if kind == _FLOAT:
            return struct.unpack(">f" if size == 4 else ">d", content)[0] if content else 0.0
        if kind == _DECIMAL:
            return _decimal(content) if content else Decimal(0)
        if kind == _TIME:
            return _Foreign("a timestamp")
        number = int.from_bytes(content)
        if kind == _SYMBOL:
            text = self._text(number)
            return NO_TEXT if text is None else text
        if kind == _NEGATIVE and not number:
            raise ValueError("an integer is negative zero")
        return number if kind == _POSITIVE else -number

    def _annotations(self, at: int) -> tuple[tuple[str | None, ...], int]:
        """Return the annotations at `at`, and the offset of the value that they annotate."""
        length, at = _unsigned(self._data, at)
        self._spend(max(0, length - 3))  # three bytes are free, enough for the annotation that marks a set
        names = []
        end = at + length
        while at < end:
            number, at = _unsigned(self._data, at)
            names.append(self._symbols.text(number))
        return tuple(names), at

    def _text(self, number: int) -> str | None:
        """Return a symbol's text, and count its length against the limit: each use adds to the item's size."""
        text = self._symbols.text(number)
        self._spend(len(text or ""))
        return text

    def _spend(self, values: int) -> None:
        self._left -= values
        if self._left < 0:
            raise FileError(TOO_MANY_VALUES)


def _container(kind: int, annotations: tuple[str | None, ...]) -> Any:
    if kind == _STRUCT:
        return {}
    if not annotations:
        return []
    members = AnnotatedList()
    members.annotations = annotations
    return members


def _decimal(content: bytes) -> Decimal:
    """Decode a decimal: a VarInt exponent with the sign bit 0x40, then an Int coefficient with the sign bit 0x80."""
    exponent, at = _unsigned(bytes([content[0] & 0xBF]) + content[1:10], 0)
    digits = content[at:] or b"\0"
    coefficient = int.from_bytes(bytes([digits[0] & 0x7F]) + digits[1:])
    if content[0] & 0x40:
        exponent = -exponent
    sign = "-" if digits[0] & 0x80 else ""
    return Decimal(f"{sign}{coefficient}E{exponent}")
